name: nats-register
about: >-
  A NATS JetStream key-value bucket, used as registers. The leader of the bucket's stream answers all
  reads. A leader that is cut off keeps answering for a while, with old values. With `--set
  reads=direct`, each replica answers reads from its own state.

parameters:
  reads: leader

system: {use: nats, with: {reads: "${reads}"}}
nodes: 3
time: {before: 2s, during: 3m, after: 6s}
workloads:
  - kind: register
    clients: 3n
    readers: 1n
    keys: 5
    rate: 300/s
faults:
  - {kill: one, at: 1s, for: 1s}
  # An election takes from 4 to 9 s. A stale read needs one that ends before the old leader steps down, and `leader`
  # may be that of another stream. So it takes several turns.
  - {partition: leader, every: 15s, for: 12s}
expect:
  ok: {during: {read: 100, write: 100}}
  faults: {kill: 1, partition: 3}
  available: {within: 30s, while: majority}   # several elections
