# No playbook shows these:
# - 19179, a watch misses a delete. It needs a restart when a compaction has left only that delete of a key.
# - 13766, members differ. A periodic commit must fall between two steps of one write, just before a kill.
name: etcd-record
runs:
  - playbook: ../record/etcd-power-cut.yaml
    set: {system.version: "3.4.16"}
    labels: {bug: "14370", system: etcd, version: "3.4.16",
             report: "https://github.com/etcd-io/etcd/issues/14370"}
    verdict: invalid
    symptom: "^lost:"
  - playbook: ../record/etcd-power-cut.yaml
    set: {system.version: "3.5.16"}
    labels: {bug: "14370", system: etcd, version: "3.5.16"}

  - playbook: ../record/etcd-snapshot.yaml
    set: {system.version: "3.4.7"}
    labels: {bug: "10219", system: etcd, version: "3.4.7",
             report: "https://github.com/etcd-io/etcd/issues/10219"}
    verdict: invalid
    symptom: "^crash:.*state.commit [0-9]+ is out of range"
  - playbook: ../record/etcd-snapshot.yaml
    set: {system.version: "3.4.16"}
    labels: {bug: "10219", system: etcd, version: "3.4.16"}

  - playbook: ../record/etcd-leases.yaml
    set: {system.version: "3.4.16"}
    labels: {bug: "15247", system: etcd, version: "3.4.16",
             report: "https://github.com/etcd-io/etcd/issues/15247"}
    verdict: invalid
    symptom: "^held-twice:"
  - playbook: ../record/etcd-leases.yaml
    set: {system.version: "3.5.16"}
    labels: {bug: "15247", system: etcd, version: "3.5.16"}

  - playbook: ../record/etcd-watch-snapshot.yaml
    set: {system.version: "3.4.16"}
    labels: {bug: "15271", system: etcd, version: "3.4.16",
             report: "https://github.com/etcd-io/etcd/issues/15271"}
    verdict: invalid
    symptom: "^watch-rewind:"
  - playbook: ../record/etcd-watch-snapshot.yaml
    set: {system.version: "3.5.16"}
    labels: {bug: "15271", system: etcd, version: "3.5.16"}

  - playbook: ../record/etcd-watch-slow-snapshot.yaml
    set: {system.version: "3.5.16"}
    labels: {bug: "20221", system: etcd, version: "3.5.16",
             report: "https://github.com/etcd-io/etcd/issues/20221"}
    verdict: invalid
    symptom: "^watch-rewind:"
  - playbook: ../record/etcd-watch-slow-snapshot.yaml
    set: {system.version: "3.6.18"}
    labels: {bug: "20221", system: etcd, version: "3.6.18"}

  - playbook: ../canary/etcd-watch-compaction.yaml
    set: {system.version: "3.4.16"}
    labels: {bug: "18089", system: etcd, version: "3.4.16",
             report: "https://github.com/etcd-io/etcd/issues/18089"}
    verdict: invalid
    symptom: "^lost-event:"
  - playbook: ../canary/etcd-watch-compaction.yaml
    set: {system.version: "3.6.18"}
    labels: {bug: "18089", system: etcd, version: "3.6.18"}

  - playbook: ../record/etcd-late-answers.yaml
    set: {system.version: "3.6.8"}
    labels: {bug: "20418", system: etcd, version: "3.6.8",
             report: "https://github.com/etcd-io/etcd/issues/20418"}
    verdict: invalid
    symptom: "^stale-read:"
  - playbook: ../record/etcd-late-answers.yaml
    set: {system.version: "3.6.9"}
    labels: {bug: "20418", system: etcd, version: "3.6.9"}
