name: canary-patroni-asynchronous
about: >-
  Patroni with asynchronous replication, and its etcd on a node of its own. The primary is cut off and
  goes on committing until it notices. The standby that replaces it lacks these transactions. The run must
  be invalid.

system: {use: patroni, with: {etcd_nodes: 1, synchronous: false}}
nodes: 3
time: {before: 5s, during: 25s, after: 15s}
workloads:
  - {kind: append, clients: 6, rate: 100/s, level: serializable}
faults:
  - {partition: leader, at: 2s, for: 20s}
expect:
  faults: {partition: 1}
  available: {within: 60s, while: majority}   # the lease must expire first
