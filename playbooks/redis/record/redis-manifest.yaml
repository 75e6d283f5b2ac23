name: redis-manifest
about: >-
  The sync of the log's folder fails at the end of a rewrite. Redis then deletes the new base file, although the manifest
  that names it is already in place. If it crashes before its next rewrite, it cannot start.

parameters:
  file: appendonlydir           # whose sync fails; with "*.manifest", the old manifest stays in place

system: {use: redis, with: {appendfsync: always}}
nodes: 1
time: {before: 0s, during: 3s, after: 1s}
workloads:
  - {kind: set, clients: 1, rate: 80/s, check: set-acknowledged}
faults:
  - {chore: rewrite-log, at: 2s}
  - disk: {fail: fsync, files: "${file}", on: there}
    from: start
    after: {fsync: "${file}", nth: 3}     # the first two belong to the first start and to the start of the rewrite
    for: 1s
  - {kill: all, from: previous, at: 300ms, for: 800ms}
faults_at_once: 3
expect:
  faults: {disk: 1, kill: 1}
