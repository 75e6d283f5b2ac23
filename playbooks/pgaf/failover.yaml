name: pgaf-failover
about: >-
  The primary of pg_auto_failover is cut off from the monitor and the standby, while clients still reach it. No
  acknowledged commit may be lost. With `--set synchronous=false`, some are, and the run must be invalid.

parameters: {synchronous: true}

system: {use: pgaf, with: {synchronous: "${synchronous}"}}
nodes: 3
time: {before: 3s, during: 1s, after: 5s}
workloads:
  - {kind: set, clients: 4, rate: 20/s, check: set-acknowledged, mix: {add: 9, read: 1}}
faults:
  - {partition: leader, from: recovery, for: 50s}
expect:
  failovers: 1
