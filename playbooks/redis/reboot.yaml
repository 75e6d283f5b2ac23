name: redis-reboot
about: >-
  Transactions on one Redis server whose host is reset, and then rebooted cleanly. With
  `appendfsync always`, nothing may be lost. With `--set appendfsync=no`, the reset loses what was
  only in the page cache, and the run must be invalid.

parameters: {appendfsync: always}

system: {use: redis-sentinel, with: {appendonly: "yes", appendfsync: "${appendfsync}"}}
nodes: 1
time: {before: 3s, during: 1s, after: 3s}
workloads:
  - {kind: append, clients: 6, rate: 100/s}
faults:
  - {reboot: one, from: recovery, for: 500ms, read_back: true}
  - {reboot: {how: clean}, from: recovery, for: 500ms, read_back: true}
