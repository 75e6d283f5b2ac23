name: quickstart
about: >-
  Twenty clients read and write five keys on a five-node Raft cluster. For twenty seconds, nodes
  are killed, paused and cut off. Every key must behave as a linearizable register. In the report,
  throughput drops with each fault and recovers, and a new leader is elected when the old one was
  hit.

parameters:
  before: 3s
  during: 20s
  after: 5s
  clients: 20
  nodes: 5
  # Low enough for emulated machines.
  rate: 60/s

system: {use: raft-node}
nodes: ${nodes}
time: {before: "${before}", during: "${during}", after: "${after}"}

workloads:
  - kind: register
    clients: ${clients}
    keys: 5
    rate: ${rate}
    mix: {read: 5, write: 4, cas: 1}

faults:
  - kill: minority
    every: 10s ± 2s
    for: 2s ± 1s
  - pause: one
    every: 10s ± 2s
    for: 2s ± 1s
  - partition: majority
    every: 10s ± 2s
    for: 3s ± 1s

expect:
  ok:
    before: {read: 20, write: 20}
    during: {read: 20, write: 20}
    after: {read: 20, write: 20}
  recovery: 5s
