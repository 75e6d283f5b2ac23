name: patroni-roles
about: >-
  Patroni on two nodes, and its etcd on three others. One etcd is killed, and a majority is paused.
  Then the primary's Patroni is killed, and the standby takes over. No acknowledged transaction may be lost.

system: {use: patroni, with: {etcd_nodes: 3}}
nodes: 5
time: {before: 5s, during: 40s, after: 15s}
workloads:
  - {kind: append, clients: 6, rate: 50/s, level: serializable}
faults:
  - {kill: {role: etcd}, at: 0s, for: 3s}
  - {pause: {role: etcd, nodes: majority}, at: 5s, for: 8s}
  - {kill: {role: patroni, nodes: leader}, at: 25s, for: 10s, after: leader}
expect:
  ok: {during: {txn: 50}, after: {txn: 20}}
  faults: {kill: 2, pause: 1}
  available: {within: 60s, while: majority}   # the lease must expire first
