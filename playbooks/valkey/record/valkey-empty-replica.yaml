name: valkey-empty-replica
about: >-
  A replica restarts without its data while its primary is frozen. If old data does not disqualify a replica, it is
  elected although it is empty. n2 and n5 are the shard of the key.

parameters: {validity: 0}
system: {use: valkey-cluster, with: {appendonly: "no", flags: [--cluster-replica-validity-factor, "${validity}"]}}
nodes: 6
time: {before: 2s, during: 9s, after: 3s}
workloads:
  - {kind: set, clients: 1n, keys: 1, rate: 100/s}
faults:
  - {kill: n5, at: 1s, for: 1500ms}
  - {pause: n2, at: 1500ms, for: 7s}
faults_at_once: 2
