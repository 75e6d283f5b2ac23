# The workloads of `ordeal hunt --system`.
#
# A system gets the first entry of each kind whose operations it defines. Kinds with the same operations
# as one of these, such as `counter`, run only if the system's `promises` name them.
# Readers keep going on a node that is cut off, while writers wait.
- {kind: register, clients: 6n, readers: 4n, keys: 2, rate: 150/s, mix: {read: 2, write: 4, cas: 1}}
- {kind: register, clients: 6n, readers: 4n, keys: 2, rate: 150/s, mix: {read: 1, write: 1}}
# Systems can show a write before it is durable, and do not promise otherwise.
- {kind: set, clients: 4, rate: 100/s, check: set-acknowledged, mix: {add: 50, read: 1}}
- {kind: append, clients: 10, rate: 300/s}
- {kind: log, clients: 2n, keys: 2, rate: 100/s, mix: {send: 30, poll: 1}}
- {kind: queue, clients: 2n, rate: 50/s}
- {kind: lock, clients: 4n, keys: 6, rate: 60/s}
- {kind: bank, clients: 4, rate: 50/s}
- {kind: monotonic, clients: 2n, rate: 50/s}
- {kind: unique-ids, clients: 1n, rate: 30/s}
- {kind: watch, clients: 2n, rate: 100/s}
