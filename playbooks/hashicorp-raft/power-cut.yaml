name: hashicorp-raft-power-cut
about: >-
  Elements are added to a set while all nodes are killed or lose power at once. The log is synced
  before a write is acknowledged, so nothing may be lost.

system: {use: hashicorp-raft}
nodes: 3
time: {before: 3s, during: 25s, after: 5s}
workloads:
  - {kind: set, clients: 2n, rate: 300/s}
faults:
  - power-cut: {on: all}
    every: 9s ± 2s
    for: 1s
  - kill: all
    every: 9s ± 2s
    for: 1s
expect:
  ok: {during: {add: 100}}
  faults: {power-cut: 1, kill: 1}
