name: valkey-failover
about: >-
  One shard loses its primary, and later its replica, while slots move. No confirmed write may be lost, and every shard
  must take writes whenever both its nodes run.

system: {use: valkey-cluster}
nodes: 6
time: {before: 2s, during: 18s, after: 3s}
workloads:
  # A primary shows a write before WAIT confirms it, and may then lose it.
  - {kind: set, check: set-acknowledged, clients: 1n, keys: 4, rate: 100/s}
faults:
  - {chore: {name: migrate, on: leader}, group: {key: k2}, at: 0s}
  - {kill: leader, group: {key: k0}, at: 2s, for: 8s, until: new-leader}
  - {pause: followers, group: {key: k0}, at: 14s, for: 2s}
expect:
  failovers: 1
  available: {within: 10s, while: majority}
