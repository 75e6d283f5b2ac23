name: valkey-record
runs:
  - playbook: ../record/valkey-open-slot.yaml
    set: &redis {system.program: redis, system.version: "7.4.0"}
    labels: {bug: "6339", system: Redis Cluster, version: "7.4.0", report: "https://github.com/redis/redis/issues/6339"}
    verdict: invalid
    symptom: "^lost:"
  - playbook: ../record/valkey-open-slot.yaml
    labels: {bug: "6339", system: Valkey Cluster, version: "9.1.0"}

  - playbook: ../record/valkey-replica-reads.yaml
    set: *redis
    labels: {bug: "11312", system: Redis Cluster, version: "7.4.0", report: "https://github.com/redis/redis/issues/11312"}
    verdict: invalid
    symptom: "^stale-read:"
  - playbook: ../record/valkey-replica-reads.yaml
    labels: {bug: "11312", system: Valkey Cluster, version: "9.1.0"}

  - playbook: ../record/valkey-quick-restart.yaml
    labels: {bug: "579", system: Valkey Cluster, version: "9.1.0", setting: no persistence,
             report: "https://github.com/valkey-io/valkey/issues/579"}
    verdict: invalid
    symptom: "^lost:"
  - playbook: ../record/valkey-quick-restart.yaml
    set: {system.appendonly: "yes"}
    labels: {bug: "579", system: Valkey Cluster, version: "9.1.0", setting: appendonly yes}

  - playbook: ../record/valkey-empty-replica.yaml
    labels: {bug: "4425", system: Valkey Cluster, version: "9.1.0", setting: cluster-replica-validity-factor 0,
             report: "https://github.com/valkey-io/valkey/issues/4425"}
    verdict: invalid
    symptom: "^lost:"
  - playbook: ../record/valkey-empty-replica.yaml
    set: {validity: 10}
    labels: {bug: "4425", system: Valkey Cluster, version: "9.1.0", setting: the default validity factor}
