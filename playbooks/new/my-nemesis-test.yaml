name: my-nemesis-test
about: >-
  A program shrinks the cluster to one node and grows it back. No acknowledged write may be lost on the way.

system: {use: raft-node}
nodes: 3
time: {before: 2s, during: 60s, after: 2s}      # the faults end as soon as the program does
workloads:
  - {kind: set, clients: 2n, rate: 100/s}
nemesis: {use: ./my-nemesis.py, options: {smallest: 1}}
faults:                                         # one of each kind that the program asks for
  - kill: one
  - membership: remove
expect:
  faults: {kill: 2, membership: 4}
