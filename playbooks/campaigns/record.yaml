# ordeal gallery 14370          one bug and its control; `ordeal gallery --bugs` runs all
name: record
about: >-
  Published bugs of real systems. Each must be found with its published symptom, and its control, a fixed
  version or a safe setting, must be valid.
runs:
  - playbook: ../record/postgresql-write-skew.yaml
    set: {system.version: "12.3"}
    labels: {bug: G2-item, system: PostgreSQL, version: "12.3",
             report: "https://jepsen.io/analyses/postgresql-12.3"}
    verdict: invalid
    symptom: "^G2-item:"
  - playbook: ../record/postgresql-write-skew.yaml
    set: {system.version: "13.2"}
    labels: {bug: G2-item, system: PostgreSQL, version: "13.2"}

  - playbook: ../record/etcd-power-cut.yaml
    set: {system.version: "3.4.16"}
    labels: {bug: "14370", system: etcd, version: "3.4.16",
             report: "https://github.com/etcd-io/etcd/issues/14370"}
    verdict: invalid
    symptom: "^lost:"
  - playbook: ../record/etcd-power-cut.yaml
    set: {system.version: "3.4.23"}
    labels: {bug: "14370", system: etcd, version: "3.4.23"}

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
    set: {system.version: "3.4.23"}
    labels: {bug: "15247", system: etcd, version: "3.4.23",
             report: "https://github.com/etcd-io/etcd/issues/15247"}
    verdict: invalid
    symptom: "^held-twice:"
  - playbook: ../record/etcd-leases.yaml
    set: {system.version: "3.5.16"}
    labels: {bug: "15247", system: etcd, version: "3.5.16"}

  - playbook: ../record/etcd-watch-snapshot.yaml
    set: {system.version: "3.4.23"}
    labels: {bug: "15271", system: etcd, version: "3.4.23",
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
    set: {system.version: "3.4.23"}
    labels: {bug: "18089", system: etcd, version: "3.4.23",
             report: "https://github.com/etcd-io/etcd/issues/18089"}
    verdict: invalid
    symptom: "^lost-event:"
  - playbook: ../canary/etcd-watch-compaction.yaml
    set: {system.version: "3.6.18"}
    labels: {bug: "18089", system: etcd, version: "3.6.18"}

  - playbook: ../record/redis-waitaof.yaml
    set: {system.version: "7.4.0"}
    labels: {bug: "13793", system: Redis, version: "7.4.0",
             report: "https://github.com/redis/redis/pull/13793"}
    verdict: invalid
    symptom: "^lost:"
  - playbook: ../record/redis-waitaof.yaml
    set: {system.version: "8.6.0"}
    labels: {bug: "13793", system: Redis, version: "8.6.0"}

  - playbook: ../record/pysyncobj-restarts.yaml
    set: {system.version: "0.3.14"}
    labels: {bug: "201", system: PySyncObj, version: "0.3.14",
             report: "https://github.com/bakwc/PySyncObj/issues/201"}
    verdict: invalid
    symptom: "^(two-leaders|lost):"
  - playbook: ../record/pysyncobj-restarts.yaml
    set: {system.version: "0.3.17"}
    labels: {bug: "201", system: PySyncObj, version: "0.3.17"}

  - playbook: ../record/pysyncobj-elections.yaml
    set: {system.version: "0.3.11"}
    labels: {bug: "166", system: PySyncObj, version: "0.3.11",
             report: "https://github.com/bakwc/PySyncObj/issues/166"}
    verdict: invalid
    symptom: "^commit-decreased:"
  - playbook: ../record/pysyncobj-elections.yaml
    set: {system.version: "0.3.17"}
    labels: {bug: "166", system: PySyncObj, version: "0.3.17"}

  - playbook: ../record/consul-paused-leader.yaml
    set: {system.version: "1.7.3", system.reads: default}
    labels: {bug: "54", system: Consul, version: "1.7.3", setting: default reads,
             report: "https://github.com/hashicorp/consul/issues/54"}
    verdict: invalid
    symptom: "^stale-read:.*sequential consistency holds"    # not the empty state of a leader that has just started
  - playbook: ../record/consul-paused-leader.yaml
    set: {system.version: "1.7.3"}
    labels: {bug: "54", system: Consul, version: "1.7.3", setting: consistent reads}

  - playbook: ../record/consul-index.yaml
    set: {system.version: "1.7.3", system.resend: true}
    labels: {bug: "7826", system: Consul, version: "1.7.3", setting: each value stored twice,
             report: "https://github.com/hashicorp/consul/issues/7826"}
    verdict: invalid
    symptom: "^(stale|own-write-unread):"
  - playbook: ../record/consul-index.yaml
    set: {system.version: "1.7.3"}
    labels: {bug: "7826", system: Consul, version: "1.7.3", setting: each value stored once}

  - playbook: ../record/zookeeper-lagging-nodes.yaml
    set: {system.version: "3.9.4"}
    labels: {bug: ZOOKEEPER-2846, system: ZooKeeper, version: "3.9.4", setting: default,
             report: "https://github.com/apache/zookeeper/pull/314"}
    verdict: invalid
    symptom: "^not-replicated:"
  - playbook: ../record/zookeeper-lagging-nodes.yaml
    set: {system.version: "3.9.4", system.sync_from_disk: false}
    labels: {bug: ZOOKEEPER-2846, system: ZooKeeper, version: "3.9.4", setting: snapshotSizeFactor=-1}

  - playbook: ../record/zookeeper-sync.yaml
    set: {system.version: "3.9.4", system.reads: sync}
    labels: {bug: ZOOKEEPER-1675, system: ZooKeeper, version: "3.9.4", setting: sync() before each read,
             report: "https://github.com/apache/zookeeper/pull/2069"}
    verdict: invalid
    symptom: "^stale-read:"
  - playbook: ../record/zookeeper-sync.yaml
    set: {system.version: "3.9.4", system.reads: quorum}
    labels: {bug: ZOOKEEPER-1675, system: ZooKeeper, version: "3.9.4", setting: a write before each read}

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

  - playbook: ../record/galera-stale-reads.yaml
    set: {system.sync_wait: 0}
    labels: {bug: MDEV-38999, system: MariaDB Galera, setting: default,
             report: "https://jepsen.io/blog/2026-03-16-mariadb-galera-cluster-12.1.2"}
    verdict: invalid
    symptom: "^stale-read:"
  - playbook: ../record/galera-stale-reads.yaml
    set: {system.sync_wait: 15}
    labels: {bug: MDEV-38999, system: MariaDB Galera, setting: wsrep_sync_wait=15}
