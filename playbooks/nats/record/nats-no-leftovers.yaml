name: nats-no-leftovers
about: As nats-leftovers.yaml, but the kill comes before the file exists.

include: [nats-leftovers.yaml]
faults:
  - {kill: all, from: start, after: {create: jetstream/_test_*}, for: 100ms}
  - {kill: all, from: recovery, at: 1s, for: 100ms}
