name: postgresql-snapshot-isolation
about: >-
  PostgreSQL transactions at the level `repeatable read`. PostgreSQL documents it as snapshot isolation,
  which allows write skew. With `--set level=serializable`, the checker finds that anomaly.

include: [transactions.yaml]
parameters: {isolation: repeatable read, level: snapshot-isolation}
