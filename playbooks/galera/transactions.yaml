name: galera-transactions
about: >-
  Transactions on a MariaDB Galera cluster whose clients write to all nodes. With
  `innodb_snapshot_isolation` and `wsrep_sync_wait`, they must provide strong snapshot isolation while
  nodes are killed and cut off.

parameters:
  snapshot_isolation: "ON"
  sync_wait: 15
  flush_log: 1
  # Without `strong`, a lost transaction that nobody has read can pass as the last one.
  level: strong-snapshot-isolation
  during: 35s

system:
  use: galera
  with:
    snapshot_isolation: ${snapshot_isolation}
    sync_wait: ${sync_wait}
    flush_log: ${flush_log}
nodes: 3
time: {before: 3s, during: "${during}", after: 8s}
workloads:
  - {kind: append, clients: 2n, level: "${level}"}
faults:
  # Galera restarts by itself only if it was complete when all nodes went down, and is not disturbed meanwhile.
  - {partition: minority, at: 1s, for: 4s}
  - {kill: one, at: 8s, for: 1s, after: ready}
  - {kill: all, at: 16s, for: 1s, after: ready}
expect:
  ok: {during: {txn: 100}}
  faults: {kill: 1}
