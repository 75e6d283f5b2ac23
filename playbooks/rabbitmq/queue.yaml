name: rabbitmq-queue
about: >-
  A RabbitMQ quorum queue. Nodes are cut off and killed, and finally all are killed at once. No
  message whose publisher got a confirmation may be lost. A classic queue that is not durable loses
  its messages: `--set queue=transient`.

parameters:
  queue: quorum

system: {use: rabbitmq, with: {queue: "${queue}"}}
nodes: 3
time: {before: 2s, during: 25s, after: 10s}
workloads:
  - kind: queue
    clients: 2n
    rate: 200/s
    mix: {enqueue: 6, dequeue: 5}   # some messages are in the queue at any time
faults:
  - {kill: one, at: 1s, for: 1s}
  - {partition: one, at: 8s, for: 6s}
  - {kill: all, at: 20s, for: 1s}
expect:
  ok: {during: {enqueue: 100, dequeue: 100}}
  faults: {kill: 2, partition: 1}
