name: hashicorp-raft-register
about: >-
  A key-value store built on hashicorp/raft, while leaders are killed, paused and cut off. Reads
  that wait for a barrier are linearizable. With `--set reads=verify`, a leader only asks a majority
  whether it still leads. A new leader can then return old values, because it has not applied all of
  its predecessor's writes yet, and the run must be invalid. With `--set reads=local`, every node
  reads its own state, which is worse.

parameters: {reads: barrier}

system: {use: hashicorp-raft, with: {reads: "${reads}"}}
nodes: 3
time: {before: 3s, during: 30s, after: 5s}
workloads:
  # Few keys and many readers: a new leader returns old values for a few milliseconds only.
  - {kind: register, clients: 6n, readers: 4n, keys: 2, mix: {read: 1, write: 4, cas: 1}}
faults:
  - kill: all
    every: 5s
    for: 500ms
  - pause: leader
    every: 10s
    for: 3s
  - partition: leader
    every: 10s
    for: 3s
expect:
  ok: {during: {read: 100, write: 100}}
  faults: {kill: 1, pause: 1, partition: 1}
  recovery: 5s
