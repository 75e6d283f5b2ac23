name: patroni-failover
about: >-
  Transactions on PostgreSQL while its primary is killed, paused and cut off for long enough that
  Patroni promotes a standby. With synchronous replication, no acknowledged transaction may be lost.
  With `--set synchronous=false`, some are, and the run must be invalid.

parameters: {synchronous: true}

system: {use: patroni, with: {synchronous: "${synchronous}"}}
nodes: 3
time: {before: 3s, during: 45s, after: 15s}
workloads:
  - {kind: append, clients: 2n, rate: 200/s, level: serializable}
faults:
  - partition: leader
    every: 20s
    for: 10s
    after: leader
  - kill: leader
    every: 20s
    for: 10s
    after: leader
  - pause: leader
    every: 20s
    for: 10s
    after: leader
expect:
  ok: {during: {txn: 100}}
  faults: {partition: 1, kill: 1}
