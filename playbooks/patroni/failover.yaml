name: patroni-failover
about: >-
  Transactions on PostgreSQL while its primary is cut off, and then killed, until Patroni has promoted
  a standby. With synchronous replication, no acknowledged transaction may be lost. With
  `--set synchronous=false`, some are, and the run must be invalid. The primary is not paused: Patroni
  needs a watchdog to survive that.

parameters: {synchronous: true}

system: {use: patroni, with: {synchronous: "${synchronous}"}}
nodes: 3
time: {before: 3s, during: 70s, after: 15s}
workloads:
  - {kind: append, clients: 2n, rate: 100/s, level: serializable}
faults:
  # From 3.2 on, Patroni waits at least 20 s before a failover.
  - {partition: leader, at: 0s, for: 28s, after: leader}
  - {kill: leader, at: 42s, for: 28s, after: leader}
expect:
  ok: {during: {txn: 100}}
  faults: {partition: 1, kill: 1}
  failovers: 1
  available: {within: 60s, while: majority}   # the lease must expire first
