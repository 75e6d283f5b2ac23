name: braft-no-sync
about: With `-raft_sync=false`, braft acknowledges writes that are on no disk. A power cut of all nodes must lose them.

system: {use: braft, with: {sync: false}}
nodes: 3
time: {before: 2s, during: 1s, after: 3s}
workloads:
  - {kind: register, clients: 2n, keys: 8, rate: 150/s}
faults:
  - {power-cut: {on: all}, from: recovery, for: 200ms, read_back: true}
