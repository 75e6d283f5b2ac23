name: hundred-nodes
about: >-
  Kills and a partition of every shape on a hundred nodes. The system is a primary with 99 proxies, which
  two cores can run. In the report, the nodes that are cut off from n1 stop serving their clients.

parameters: {nodes: 100}

system: {use: example}
nodes: ${nodes}
time: {before: 5s, during: 116s, after: 5s}

workloads:
  - {kind: register, clients: 1n, keys: 3, mix: {read: 1, write: 1}, rate: 30/s}

faults:
  - {kill: minority, at: 0s, for: 3s}
  - {partition: one, at: 8s, for: 3s}
  - {partition: one-way, at: 16s, for: 3s}
  - {partition: link, at: 24s, for: 3s}
  - {partition: leader, at: 32s, for: 3s}
  - {partition: minority, at: 40s, for: 3s}
  - {partition: majority, at: 48s, for: 3s}
  - {partition: halves, at: 56s, for: 3s}
  - {partition: bridge, at: 64s, for: 3s}
  - {partition: ring, at: 72s, for: 3s}
  - {partition: random, at: 80s, for: 3s}
  - {partition: {shape: groups, groups: [[n1], [n2], [n3, n4]]}, at: 88s, for: 3s}
  - {partition: there, after: {ok: write}, at: 96s, for: 3s}
  - {kill: leader, at: 104s, for: 3s}

expect:
  ok:
    during: {read: 20, write: 20}
    after: {read: 10, write: 10}
  faults: {kill: 2, partition: 12}
