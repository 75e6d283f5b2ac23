name: rabbitmq-stream
about: >-
  A replicated RabbitMQ stream. One node is cut off, and then all are killed. Consumers must receive
  every message whose publisher got a confirmation. There is no power cut, because streams do not sync
  their files.

system: {use: rabbitmq}
nodes: 3
time: {before: 5s, during: 20s, after: 20s}
workloads:
  - {kind: set, clients: 1n, keys: 1, rate: 30/s}
faults:
  - {partition: one, at: 3s, for: 3s}
  - {kill: all, at: 17s, for: 1s}
expect:
  ok: {during: {add: 50}}
  faults: {kill: 1, partition: 1}
