name: etcd-predicates
about: >-
  Transactions read ranges of keys in etcd, and insert and delete keys in them, checked for strict
  serializability. A range must have no phantoms.

system: {use: etcd}
nodes: 3
time: {before: 2s, during: 15s, after: 3s}
workloads:
  - {kind: predicates, clients: 3n, rate: 200/s}
faults:
  - {partition: leader, every: 5s ± 2s, for: 2s}
  - {kill: one, every: 5s ± 2s, for: 2s}
expect:
  ok: {during: {scan-update: 50}}
  faults: {partition: 1}
