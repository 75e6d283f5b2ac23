name: valkey-replica-reads
about: >-
  During a migration, a replica of the old shard answers that a key does not exist, instead of redirecting the client.
  Writes wait for the replica, so it should never be behind an acknowledged one.

system: {use: valkey-cluster, with: {reads: replica}}
nodes: 6
time: {before: 2s, during: 6s, after: 3s}
workloads:
  - {kind: register, clients: 1n, keys: 1, rate: 60/s, mix: {read: 3, write: 1}}
faults:
  - {command: open-slot, group: {key: k0}, at: 1s, for: 3s}
