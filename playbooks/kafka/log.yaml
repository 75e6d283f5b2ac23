name: kafka-log
about: >-
  A Kafka partition with three replicas, whose leader is cut off, frozen and killed. With `acks=all`, no
  acknowledged record may be lost. With `--set system.transactions=true`, no aborted one may be read either.

system: {use: kafka}
nodes: 4
time: {before: 4s, during: 32s, after: 12s}
workloads:
  - {kind: log, clients: 6, keys: 2, rate: 60/s, mix: {send: 10, poll: 1}}
faults:
  - {partition: leader, at: 0s, for: 7s}
  - {pause: leader, at: 14s, for: 6s}
  - {kill: leader, at: 26s, for: 5s}
expect:
  ok: {during: {send: 50, poll: 3}}
  failovers: 2
