name: postgresql-predicates
about: >-
  Transactions select a range of rows and insert a row into it, while PostgreSQL is killed and started
  again. SERIALIZABLE must prevent phantoms. With `--set isolation="repeatable read"`, the checker finds
  write skew through a predicate.

parameters:
  isolation: serializable       # the level that clients request
  level: serializable           # the level that is checked
  updates: 1                    # the weight of transactions that change and delete rows

system: {use: postgresql, with: {isolation: "${isolation}", fsync: "off"}}
nodes: 1
time: {before: 2s, during: 12s, after: 3s}
workloads:
  - kind: predicates
    clients: 10
    rate: 500/s
    keys: 2
    mix: {scan: 1, scan-update: 3, update: "${updates}"}
    level: "${level}"
faults:
  - {kill: one, every: 6s ± 1s, for: 1s}
expect:
  ok: {during: {scan-update: 100}}
  faults: {kill: 1}
