name: zookeeper-snapshot
about: >-
  n3 catches up with a snapshot, and becomes the leader before the next write. A new leader writes its snapshot again, in place.
  A kill at that moment leaves n3 with old data and the newest epoch, so it leads again, and the others discard their znodes.

parameters:
  file: "snapshot.*"            # n3 is killed when it writes this; `acceptedEpoch.tmp` comes just after the snapshot

system: {use: zookeeper, with: {sync_from_disk: false}}    # also rules out ZOOKEEPER-2846
nodes: 3
time: {before: 2s, during: 50s, after: 5s}
workloads:                      # n3 must miss more than 500 transactions to get a snapshot
  - {kind: set, check: set-acknowledged, clients: 2n, rate: 150/s, mix: {add: 1}}
faults:
  - {kill: n3, at: 0s, for: 20s}
  - {kill: n1, at: 16s, for: 14s}
  - {kill: n2, at: 17s, for: 24s, watch: n3, after: {log: Getting a snapshot, then: {rename: "currentEpoch*"}}}
  - {kill: there, at: 28s, for: 1s, watch: n3, after: {log: LEADING, then: {write: "${file}"}}}
faults_at_once: 3
expect:
  ok: {during: {add: 500}}
  faults: {kill: 4}
