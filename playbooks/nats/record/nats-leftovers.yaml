name: nats-leftovers
about: >-
  NATS tests its storage folder by creating a file and removing it. A kill in between leaves that file, which NATS then
  takes for an account. From then on, `/healthz` answers 503. No data is lost.

system: {use: nats, with: {sync_interval: always}}
nodes: 1
time: {before: 0s, during: 1s, after: 1s}
workloads:
  - {kind: log, clients: 1, keys: 1, rate: 80/s, mix: {send: 12, poll: 1}}
faults:
  - {kill: all, from: start, after: {remove: jetstream/_test_*}, for: 100ms}
expect:
  faults: {kill: 1}
