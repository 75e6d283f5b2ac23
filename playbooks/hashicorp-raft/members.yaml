name: hashicorp-raft-members
about: >-
  A fourth node joins hashicorp/raft as a learner and becomes a voter. The leadership is transferred, and a leader
  is cut off, and another is removed. Registers must stay linearizable.

system: {use: hashicorp-raft}
nodes: 4
founders: 3
time: {before: 1s, during: 24s, after: 5s}
workloads:
  - {kind: register, clients: 3n, readers: 1n, keys: 3, rate: 150/s}
faults:
  - {membership: add, at: 0s}
  - {membership: transfer, at: 5s}
  - {partition: leader, at: 9s, for: 5s}
  - {membership: {do: remove, on: leader}, at: 18s}
expect:
  ok: {during: {read: 100, write: 100}}
  faults: {membership: 3}
  failovers: 1
