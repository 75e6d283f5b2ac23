name: vagrant
about: >-
  Three virtual machines under kills, partitions, packet delay, clock jumps and hard resets. `vagrant/try` boots
  the machines and runs this playbook. The defaults suit software emulation, which is about twenty
  times slower than the host: long ticks, a light load, and time to install and heal each fault.
  With hardware virtualisation, use `--set tick_ms=10 --set rate=500`.

parameters:
  tick_ms: 50                 # election timeouts of 2.5 to 5 seconds
  rate: 20
  before: 10s
  after: 20s

system:
  use: raft-node
  with: {flags: [--tick-ms, "${tick_ms}"]}
nodes: 3
time: {before: "${before}", during: 4min, after: "${after}"}

workloads:
  - {kind: register, clients: 4n, keys: 10, rate: "${rate}", mix: {read: 5, write: 4, cas: 1}}

faults:
  - kill: leader
    at: 2s
    for: 5s
  - partition: leader
    at: 50s
    for: 10s
  - delay: {by: 100ms, jitter: 50ms, on: minority}
    at: 100s
    for: 10s
  - clock: {by: 1h, on: leader}
    at: 140s
    for: 5s
  - clock: {by: 10min, back: true}
    at: 190s
    for: 5s
  - {reboot: n1, from: recovery, for: 1s}
  - {reboot: n2, from: recovery, for: 1s}
  - {reboot: n3, from: recovery, for: 1s}

expect:
  ok:
    before: {read: 5, write: 5}
    during: {read: 50, write: 50}
    after: {read: 10, write: 10}
  faults: {kill: 1, partition: 1, delay: 1, clock: 2, reboot: 3}
  recovery: 20s
