name: postgresql-transactions
about: >-
  Transactions on a PostgreSQL server that is killed and started again. PostgreSQL promises that they
  are serializable, and that no acknowledged transaction is lost.

parameters:
  isolation: serializable       # the level that clients request
  level: serializable           # the level that is checked
  during: 20s

system: {use: postgresql, with: {isolation: "${isolation}", fsync: "off"}}
nodes: 1
time: {before: 2s, during: "${during}", after: 3s}
workloads:
  - {kind: append, clients: 10, level: "${level}"}
faults:
  - {kill: one, every: 6s ± 1s, for: 1s}
expect:
  ok: {during: {txn: 100}}
  faults: {kill: 1}
