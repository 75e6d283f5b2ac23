name: hashicorp-raft-hanging-disk
about: >-
  The leader's disk hangs. Its heartbeats need no disk, so the two others elect nobody, and no write succeeds.
  With `--set on=the-follower`, the cluster goes on.

parameters: {on: the-leader}

system: {use: hashicorp-raft}
nodes: 3
time: {before: 2s, during: 1s, after: 2s}
workloads:
  - {kind: register, clients: 2n, keys: 3, rate: 30/s, follow_leader: false}
faults:
  - {disk: {stall-fsync: 60s, on: "${on}"}, from: recovery, for: 20s}
expect:
  available: {within: 10s, while: majority}
