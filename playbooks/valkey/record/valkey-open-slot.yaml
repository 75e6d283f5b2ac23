name: valkey-open-slot
about: >-
  A shard fails over while one of its slots is half migrated. In Redis, the replica does not know of the migration.
  It takes writes for keys that have left, and these are lost although WAIT has confirmed them.

system: {use: valkey-cluster}
nodes: 6
time: {before: 2s, during: 10s, after: 3s}
workloads:
  - {kind: set, clients: 1n, keys: 1, rate: 100/s}
faults:
  - {command: open-slot, group: {key: k0}, at: 1s, for: 8s}
  - {chore: {name: failover, on: followers}, group: {key: k0}, at: 3s}
faults_at_once: 2
