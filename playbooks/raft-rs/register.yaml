name: raft-rs-register
about: >-
  Registers on raft-rs while a fourth node joins, leaders are frozen, cut off and removed, and all nodes lose
  power. Reads that ask a quorum must be linearizable.

system: {use: raft-rs}
nodes: 4
founders: 3
time: {before: 1s, during: 26s, after: 5s}
workloads:
  - {kind: register, clients: 4n, readers: 2n, keys: 3, rate: 150/s}
faults:
  - {membership: add, at: 0s}
  - {pause: leader, at: 4s, for: 3s}
  - {partition: leader, at: 10s, for: 3s}
  - {membership: {do: remove, on: leader}, at: 16s}
  - {power-cut: {on: all}, at: 22s, for: 500ms}
expect:
  ok: {during: {read: 100, write: 100}}
  faults: {membership: 2}
  failovers: 1
