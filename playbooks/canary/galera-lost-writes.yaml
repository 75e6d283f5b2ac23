name: canary-galera-lost-writes
about: >-
  A MariaDB Galera cluster with `innodb_flush_log_at_trx_commit=0`: each node syncs its log once a
  second, not at each commit. All nodes are killed at once, and acknowledged transactions are lost. The
  run must be invalid.

include: [../galera/transactions.yaml]
parameters: {flush_log: 0, during: 25s}
faults:
  - {kill: all, at: [2s, 16s], for: 1s}
