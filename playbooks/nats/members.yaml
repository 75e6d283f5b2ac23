name: nats-members
about: >-
  The leadership of NATS JetStream moves, a fourth server joins, and one of the first three servers is
  removed, so its replica of the stream moves, too. No acknowledged message may be lost.

system: {use: nats, with: {sync_interval: always}}
nodes: 4
founders: 3
time: {before: 2s, during: 25s, after: 12s}
workloads:
  - {kind: log, clients: 1n, keys: 2, rate: 50/s, mix: {send: 30, poll: 1}}
faults:
  - {membership: transfer, at: 1s}     # a new server has no replica, so it could not lead
  - {membership: {do: add, join: vote-at-once}, at: 8s}
  - {membership: {do: remove, on: n1}, at: 15s}
expect:
  ok: {during: {send: 100}}
  faults: {membership: 3}
