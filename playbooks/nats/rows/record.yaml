# No playbook shows 6888, a forgotten stream in 2.10.20. It needs kills, and its report names no moment for them.
# None shows 7850 reliably, in which a restarted server of 2.12.4 elects itself. The entry that has added a peer must be in its
# log, but a snapshot follows each such entry at once. It must also hear nobody until it has campaigned, and only does so with a route.
name: nats-record
runs:
  - playbook: ../record/nats-flipped-bits.yaml
    set: {system.version: "2.12.1"}
    labels: {bug: "7549", system: NATS, version: "2.12.1", setting: flipped bits,
             report: "https://github.com/nats-io/nats-server/issues/7549"}
    verdict: invalid
    symptom: "^(lost|not-replicated):"
  - playbook: ../record/nats-kills.yaml
    set: {system.version: "2.12.1"}
    labels: {bug: "7549", system: NATS, version: "2.12.1", setting: intact files}

  - playbook: ../record/nats-power-cut.yaml
    set: {system.version: "2.12.1", system.sync_interval: 2m}
    labels: {bug: "7564", system: NATS, version: "2.12.1", setting: default,
             report: "https://github.com/nats-io/nats-server/issues/7564"}
    verdict: invalid
    symptom: "^(lost|purged|inconsistent-offsets?):"
  - playbook: ../record/nats-power-cut.yaml
    set: {system.version: "2.12.1", system.sync_interval: always}
    labels: {bug: "7564", system: NATS, version: "2.12.1", setting: sync_interval always}

  # Searched for in public issues and pull requests, by the cause and the folder's name. 7676 is about kills in a purge.
  - playbook: ../record/nats-purge.yaml
    set: {system.version: "2.15.3"}
    labels: {bug: new-purge, system: NATS, version: "2.15.3", setting: names that are not synced are lost}
    verdict: invalid
    symptom: "^resurrected:"
  - playbook: ../record/nats-purge.yaml
    set: {system.version: "2.15.3", names: kept}
    labels: {bug: new-purge, system: NATS, version: "2.15.3", setting: names are kept}

  # Searched for in public issues and pull requests, by the server's message. 3685 has it for a deleted account.
  - playbook: ../record/nats-leftovers.yaml
    set: {system.version: "2.15.3"}
    labels: {bug: new-leftover, system: NATS, version: "2.15.3", setting: a kill while the file exists}
    verdict: invalid
    symptom: "^not-recovered:"
  - playbook: ../record/nats-no-leftovers.yaml
    set: {system.version: "2.15.3"}
    labels: {bug: new-leftover, system: NATS, version: "2.15.3", setting: a kill before it exists}

  # Searched for in public issues and pull requests, by the server's messages and by the cause. 5412 and 8425 are about
  # servers without `sync_interval: always`.
  - playbook: ../record/nats-stuck-queue.yaml
    set: {system.version: "2.15.3"}
    labels: {bug: new-stuck-queue, system: NATS, version: "2.15.3"}
    verdict: invalid
    symptom: "^(lost|not-recovered):"
  - playbook: ../record/nats-stuck-queue.yaml
    set: {system.version: "2.14.10"}
    labels: {bug: new-stuck-queue, system: NATS, version: "2.14.10"}
