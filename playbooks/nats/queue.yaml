name: nats-queue
about: A replicated work queue of NATS JetStream while nodes are killed. No message may be lost, or be consumed twice.

system: {use: nats, with: {sync_interval: always}}
nodes: 3
time: {before: 3s, during: 16s, after: 8s}
workloads:
  - {kind: queue, clients: 1n, rate: 60/s, mix: {enqueue: 6, dequeue: 4}}
faults:
  - {kill: one, every: 7s ± 1s, for: 1s}
expect:
  ok: {during: {enqueue: 30, dequeue: 20}}
