name: nats-purge
about: >-
  The power fails just after a purge has been acknowledged. NATS does not sync the folder in which it has renamed the
  stream's files, not even with `sync_interval: always`, so the purged messages return.

parameters:
  names: lost                   # `kept`: a file system that makes each rename durable at once

system: {use: nats, with: {sync_interval: always, logs: a-stream-each}}
nodes: 1
time: {before: 0s, during: 3s, after: 1s}
workloads:
  - {kind: log, clients: 1, keys: 1, rate: 80/s, mix: {send: 12, poll: 1, purge: 1}}
faults:
  - power-cut: {on: all, names: "${names}"}
    from: start
    after: {rename: __new_msgs__, then: {fsync: msgs/*.blk}}
    for: 100ms
    read_back: true
expect:
  faults: {power-cut: 1}
