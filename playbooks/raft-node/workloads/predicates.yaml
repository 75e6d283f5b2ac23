name: predicates
about: >-
  Clients read ranges of keys while transactions write and delete keys in them. Each page must be one
  current snapshot.

system: {use: raft-node}
nodes: 3
time: {before: 2s, during: 15s, after: 3s}
workloads:
  - {kind: predicates, clients: 2n, rate: 200/s}
faults:
  - {partition: leader, every: 6s ± 2s, for: 2s}
expect:
  ok: {during: {scan: 50, update: 50}}
