name: patroni-switchover
about: >-
  Patroni makes the standby the primary while clients run transactions. No acknowledged transaction may
  be lost. There are two nodes, because Patroni only switches to the synchronous standby.

system: {use: patroni}
nodes: 2
time: {before: 5s, during: 15s, after: 10s}
workloads:
  - {kind: append, clients: 2n, rate: 50/s, level: serializable}
faults:
  - {membership: transfer, at: 3s}
expect:
  ok: {during: {txn: 50}, after: {txn: 20}}
  faults: {membership: 1}
