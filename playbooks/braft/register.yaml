name: braft-register
about: >-
  Registers on braft while leaders are cut off and killed, and then all nodes lose power. They must be linearizable.
  Give the server of braft's example with `--set system.binary=PATH`.

system: {use: braft}
nodes: 3
time: {before: 2s, during: 14s, after: 4s}
workloads:
  - {kind: register, clients: 2n, keys: 8, rate: 150/s}
faults:
  - {partition: leader, at: 0s, for: 4s}
  - {kill: leader, at: 8s, for: 3s, after: leader}
  - {power-cut: {on: all}, from: recovery, for: 200ms, read_back: true}
expect:
  ok: {during: {read: 50, write: 50}}
  failovers: 1
