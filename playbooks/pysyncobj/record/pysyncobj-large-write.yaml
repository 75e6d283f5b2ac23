name: pysyncobj-large-write
about: >-
  One write is more than twice as large as the journal. PySyncObj 0.3.15 only doubled the journal's file for it, and ended
  with an IndexError.

system: {use: pysyncobj}
nodes: 3
time: {before: 2s, during: 3s, after: 3s}
workloads:
  - {kind: register, clients: 1n, rate: 20/s, mix: {read: 1, write: 1}}
faults:
  - {ballast: {on: leader, bytes: 200000, rate: 1/s}, at: 0s, for: 1s}
