name: valkey-quick-restart
about: >-
  Without persistence, a primary restarts before its replica takes over. It is empty, and then empties the replica.

system: {use: valkey-cluster, with: {appendonly: "no", node_timeout_ms: 5000}}
nodes: 6
time: {before: 2s, during: 3s, after: 4s}
workloads:
  - {kind: set, clients: 1n, keys: 1, rate: 100/s}
faults:
  - {kill: leader, group: {key: k0}, at: 1s, for: 100ms}
