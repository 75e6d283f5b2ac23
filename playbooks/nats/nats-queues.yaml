extends: nats
name: nats-queues
about: NATS, for hunts and sweeps of its work queues. Emptying a queue after each crash is slow, so `nats` leaves them out.

promises: {workloads: [queue], faults: []}
