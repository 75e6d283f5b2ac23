name: etcd-set
about: >-
  Clients add elements to a set in etcd. Every acknowledged element must be there at the end,
  whichever nodes were killed. An element whose add had an unknown outcome may or may not be there.

system: {use: etcd}
nodes: 3
time: {before: 2s, during: 15s, after: 3s}
workloads:
  - kind: set
    clients: 2n
    rate: 200/s
    mix: {add: 19, read: 1}
faults:
  - kill: one
    every: 4s ± 2s
    for: 2s
  - partition: majority
    every: 5s ± 2s
    for: 2s
expect:
  ok: {during: {add: 50, read: 1}}
  faults: {kill: 1}
