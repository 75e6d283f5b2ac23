name: mine
system: {use: my-system.yaml}
nodes: 3
time: {before: 3s, during: 20s, after: 5s}
workloads:
  - kind: register
    clients: 4n                 # four clients per node
    mix: {read: 5, write: 4}    # five reads for every four writes
faults:
  - kill: one
    every: 6s ± 2s
    for: 2s
  - partition: majority
    every: 6s ± 2s
    for: 3s
expect:
  ok: {during: {read: 100, write: 100}}
  faults: {kill: 1, partition: 1}
