name: redis-durable
about: >-
  Transactions on one Redis server that is killed and loses power. With `appendfsync always`, Redis
  syncs its log before it acknowledges a change, so nothing may be lost. With
  `--set appendfsync=everysec`, it may lose the last second, and the run must be invalid. On ext4,
  the log may also end in zeros, and Redis then refuses to start.

parameters: {appendfsync: always}

system: {use: redis-sentinel, with: {appendonly: "yes", appendfsync: "${appendfsync}"}}
nodes: 1
time: {before: 2s, during: 20s, after: 3s}
workloads:
  - {kind: append, clients: 6, rate: 200/s}
faults:
  - kill: one
    every: 6s ± 1s
    for: 500ms
  - power-cut: {on: one}
    every: 6s ± 1s
    for: 500ms
expect:
  ok: {during: {txn: 100}}
  faults: {kill: 1, power-cut: 1}
