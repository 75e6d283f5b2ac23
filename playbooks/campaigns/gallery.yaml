# ordeal gallery                shows the table; `ordeal gallery zookeeper` runs only some rows
name: gallery
about: >-
  Real databases, each in settings that keep their promise and in settings that do not. Every row
  states its expected verdict.
runs:
  - playbook: ../etcd/register.yaml
    labels: {system: etcd, package: etcd-server, setting: default, promise: linearizable}
  - playbook: ../etcd/register.yaml
    set: {system.release: trixie}
    labels: {system: etcd, package: etcd-server, setting: "default, from Debian 13", promise: linearizable}
  - playbook: ../etcd/register.yaml
    set: {system.version: 3.6.18}
    labels: {system: etcd, version: 3.6.18, setting: default, promise: linearizable}
  - playbook: ../etcd/members.yaml
    set: {system.version: 3.7.5}
    labels: {system: etcd, version: 3.7.5, setting: members change, promise: linearizable}
  - playbook: ../canary/etcd-serializable.yaml
    set: {system.version: 3.7.5}
    labels: {system: etcd, version: 3.7.5, setting: serializable reads, promise: reads can be old}
    verdict: invalid
  - playbook: ../etcd/upgrade.yaml
    labels: {system: etcd, package: etcd-server, setting: rolling upgrade to 3.5, promise: linearizable}
  - playbook: ../canary/etcd-serializable.yaml
    labels:
      system: etcd
      package: etcd-server
      setting: serializable reads
      promise: reads can be old
    verdict: invalid

  - playbook: ../zookeeper/register.yaml
    labels:
      system: ZooKeeper
      package: zookeeper
      setting: a write before each read
      promise: linearizable
  - playbook: ../canary/zookeeper-stale-reads.yaml
    labels:
      system: ZooKeeper
      package: zookeeper
      setting: reads without sync()
      promise: sequentially consistent
    verdict: invalid

  - playbook: ../nats/log.yaml
    labels:
      system: NATS JetStream
      package: nats-server
      setting: "sync_interval: always"
      promise: nothing acknowledged is lost
  - playbook: ../canary/nats-lost-messages.yaml
    labels:
      system: NATS JetStream
      package: nats-server
      setting: default
      promise: recent messages can be lost
    verdict: invalid
  - playbook: ../nats/register.yaml
    labels:
      system: NATS key-value
      package: nats-server
      setting: "reads by the leader, which is cut off"
      promise: monotonic reads
    verdict: invalid
  - playbook: ../nats/register.yaml
    set: {reads: direct}
    labels:
      system: NATS key-value
      package: nats-server
      setting: allow_direct
      promise: monotonic reads
    verdict: invalid

  - playbook: ../rabbitmq/queue.yaml
    labels:
      system: RabbitMQ
      package: rabbitmq-server
      setting: quorum queue
      promise: nothing confirmed is lost
  - playbook: ../rabbitmq/stream.yaml
    labels:
      system: RabbitMQ
      package: rabbitmq-server
      setting: stream
      promise: nothing confirmed is lost without a power cut
  - playbook: ../canary/rabbitmq-lost-messages.yaml
    labels:
      system: RabbitMQ
      package: rabbitmq-server
      setting: classic transient queue
      promise: lost when the node stops
    verdict: invalid

  - playbook: ../postgresql/transactions.yaml
    labels:
      system: PostgreSQL
      setting: SERIALIZABLE
      promise: serializable
  - playbook: ../postgresql/snapshot-isolation.yaml
    labels:
      system: PostgreSQL
      setting: REPEATABLE READ
      promise: snapshot isolation
  - playbook: ../postgresql/snapshot-isolation.yaml
    set: {level: serializable}
    labels:
      system: PostgreSQL
      setting: "REPEATABLE READ, checked as serializable"
      promise: snapshot isolation
    verdict: invalid
  - playbook: ../canary/postgresql-read-committed.yaml
    labels:
      system: PostgreSQL
      setting: "READ COMMITTED, checked as snapshot isolation"
      promise: read committed
    verdict: invalid

  - playbook: ../patroni/failover.yaml
    labels:
      system: Patroni
      package: patroni
      setting: synchronous replication
      promise: nothing committed is lost
  - playbook: ../patroni/failover.yaml
    set: {synchronous: false}
    labels:
      system: Patroni
      package: patroni
      setting: default
      promise: recent commits can be lost
    verdict: invalid

  - playbook: ../galera/transactions.yaml
    labels:
      system: MariaDB Galera
      package: mariadb-server
      setting: innodb_snapshot_isolation=ON wsrep_sync_wait=15
      promise: at least read committed
  - playbook: ../canary/galera-lost-updates.yaml
    labels:
      system: MariaDB Galera
      package: mariadb-server
      setting: "default, without faults"
      promise: no lost updates between nodes
    verdict: invalid
  - playbook: ../galera/bank.yaml
    set: {snapshot_isolation: "OFF", sync_wait: 0}
    labels:
      system: MariaDB Galera
      package: mariadb-server
      setting: "default, bank transfers"
      promise: repeatable read
    verdict: invalid
  - playbook: ../canary/galera-write-skew.yaml
    labels:
      system: MariaDB Galera
      package: mariadb-server
      setting: "innodb_snapshot_isolation=ON, checked as serializable"
      promise: repeatable read
    verdict: invalid
  - playbook: ../canary/galera-lost-writes.yaml
    labels:
      system: MariaDB Galera
      package: mariadb-server
      setting: innodb_flush_log_at_trx_commit=0
      promise: the last second can be lost
    verdict: invalid

  - playbook: ../redis/durable.yaml
    labels:
      system: Redis
      package: redis-server
      setting: appendfsync always
      promise: nothing acknowledged is lost
  - playbook: ../redis/durable.yaml
    set: {appendfsync: everysec}
    labels:
      system: Redis
      package: redis-server
      setting: appendfsync everysec
      promise: the last second can be lost
    verdict: invalid
  - playbook: ../canary/redis-lost-writes.yaml
    labels:
      system: Redis Sentinel
      package: redis-sentinel
      setting: default
      promise: writes can be lost in a failover
    verdict: invalid

  - playbook: ../consul/store.yaml
    labels: {system: Consul, setting: consistent reads and sessions, promise: linearizable}
  - playbook: ../canary/consul-stale-reads.yaml
    labels: {system: Consul, setting: stale reads, promise: reads can be old}
    verdict: invalid

  - playbook: ../mongodb/failover.yaml
    labels: {system: MongoDB, setting: write concern majority, promise: linearizable reads and snapshot isolation}
  - playbook: ../canary/mongodb-rollback.yaml
    labels: {system: MongoDB, setting: write concern 1, promise: writes can be rolled back}
    verdict: invalid

  - playbook: ../sofajraft/register.yaml
    labels: {system: SOFAJRaft, setting: ReadIndex, promise: linearizable}
  - playbook: ../sofajraft/register.yaml
    set: {system.reads: lease}
    labels: {system: SOFAJRaft, setting: lease reads, promise: linearizable with sound clocks}
  - playbook: ../canary/sofajraft-stale-reads.yaml
    labels: {system: SOFAJRaft, setting: reads without a read index, promise: reads can be old}
    verdict: invalid

  - playbook: ../raft-rs/register.yaml
    labels: {system: raft-rs, setting: safe reads, promise: linearizable}
  - playbook: ../canary/raft-rs-lease-reads.yaml
    labels: {system: raft-rs, setting: "lease reads, and a frozen leader", promise: linearizable with sound clocks}
    verdict: invalid

  - playbook: ../kafka/log.yaml
    labels: {system: Kafka, setting: acks=all, promise: nothing acknowledged is lost}
  - playbook: ../canary/kafka-lost-records.yaml
    labels: {system: Kafka, setting: acks=1, promise: records can be lost in a failover}
    verdict: invalid
  - playbook: ../kafka/log.yaml
    set: {system.transactions: true}
    labels: {system: Kafka, setting: "transactions, read_committed", promise: no aborted record is read}
  - playbook: ../canary/kafka-aborted-records.yaml
    labels: {system: Kafka, setting: "transactions, read_uncommitted", promise: aborted records are read}
    verdict: invalid

  - playbook: ../hashicorp-raft/members.yaml
    set: {system.version: 1.7.3}
    labels: {system: hashicorp/raft, version: 1.7.3, setting: "Barrier before each read, members change", promise: linearizable}
  - playbook: ../canary/hashicorp-raft-stale-reads.yaml
    set: {system.version: 1.7.3}
    labels: {system: hashicorp/raft, version: 1.7.3, setting: VerifyLeader before each read, promise: the node still leads}
    verdict: invalid
  - playbook: ../hashicorp-raft/register.yaml
    labels:
      system: hashicorp/raft
      package: golang-github-hashicorp-raft-dev
      setting: Barrier before each read
      promise: linearizable
  - playbook: ../canary/hashicorp-raft-stale-reads.yaml
    labels:
      system: hashicorp/raft
      package: golang-github-hashicorp-raft-dev
      setting: VerifyLeader before each read
      promise: the node still leads
    verdict: invalid
  - playbook: ../hashicorp-raft/power-cut.yaml
    labels:
      system: hashicorp/raft
      package: golang-github-hashicorp-raft-dev
      setting: power cuts of all nodes
      promise: nothing acknowledged is lost
