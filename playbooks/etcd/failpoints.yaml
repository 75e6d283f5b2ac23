name: etcd-failpoints
about: >-
  etcd is built with gofail, and each node panics when it reaches a point in its code for the 300th time.
  A power cut then discards unsynced writes, and restarts the nodes. Registers must stay
  linearizable.

parameters:
  point: raftBeforeSave         # or raftAfterSave, raftBeforeFollowerSend, raftBeforeLeaderSend

system: {use: etcd, with: {failpoints: "etcdserver/${point}=300*off->panic"}}
nodes: 3
time: {before: 0s, during: 30s, after: 5s}
workloads:
  - {kind: register, clients: 2n, keys: 5, rate: 200/s}
faults:
  - {power-cut: {on: all}, at: [6s, 14s], for: 200ms}
  # The last start is without the failpoint, so that the final reads succeed.
  - {power-cut: {on: all}, at: 22s, for: 7s}
  - {upgrade: {on: [n1, n2, n3], with: {failpoints: "etcdserver/${point}=off"}}, at: 24s}
faults_at_once: 2
expect:
  crashes: allowed
  ok: {during: {read: 100, write: 100}}
  faults: {power-cut: 3}
