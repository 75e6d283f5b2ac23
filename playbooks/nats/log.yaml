name: nats-log
about: >-
  A replicated NATS JetStream stream, used as a log. Nodes are killed and cut off, and then all lose
  power at once. With `sync_interval: always`, no acknowledged message may be lost. By default, NATS
  syncs every two minutes, and the power cut must lose messages: `--set sync_interval=2m`.

parameters:
  sync_interval: always

system: {use: nats, with: {sync_interval: "${sync_interval}"}}
nodes: 3
time: {before: 2s, during: 20s, after: 12s}
workloads:
  - kind: log
    clients: 2n
    keys: 2
    rate: 200/s
    mix: {send: 30, poll: 1}    # each poll creates a consumer, which all nodes have to agree on
faults:
  - {kill: one, at: 1s, for: 1s}
  - {partition: leader, at: 5s, for: 10s}     # an election takes from 4 to 9 s
  - {power-cut: {on: all}, at: 18s, for: 1s}
expect:
  ok: {during: {send: 100, poll: 5}}
  faults: {kill: 1, partition: 1, power-cut: 1}
  available: {within: 30s, while: majority}   # several elections
