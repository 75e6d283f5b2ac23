name: zookeeper-members
about: >-
  ZooKeeper grows from two servers to three with `reconfig`, and then removes its leader, while clients
  read and write. The registers must stay linearizable.

system: {use: zookeeper, with: {reads: quorum}}
nodes: 3
founders: 2
time: {before: 2s, during: 25s, after: 8s}
workloads:
  - {kind: register, clients: 1n, keys: 3, rate: 30/s}
faults:
  - {membership: {do: add, join: vote-at-once}, at: 1s}
  - {membership: {do: remove, on: leader}, at: 12s}
expect:
  ok: {during: {read: 20, write: 20}}
  faults: {membership: 2}
