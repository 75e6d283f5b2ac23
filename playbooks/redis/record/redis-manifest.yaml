name: redis-manifest
about: >-
  The sync of the log's folder fails at the end of a rewrite. Redis then deletes the new base file, although the manifest
  that names it is already in place. If it crashes before its next rewrite, it cannot start.

parameters:
  sync: 3                       # which sync of the folder fails: 2 begins the rewrite, and 3 ends it

system: {use: redis, with: {appendfsync: always}}
nodes: 1
time: {before: 0s, during: 3s, after: 1s}
workloads:
  - {kind: set, clients: 1, rate: 80/s, check: set-acknowledged}
faults:
  - {chore: rewrite-log, at: 2s}
  - disk: {fail: fsync, files: appendonlydir, on: there}
    from: start
    after: {fsync: appendonlydir, nth: "${sync}"}
    for: 1s
  - {kill: all, from: previous, at: 300ms, for: 800ms}
faults_at_once: 3
expect:
  faults: {disk: 1, kill: 1}
