name: postgresql-gallery
runs:
  - playbook: ../transactions.yaml
    labels:
      system: PostgreSQL
      setting: SERIALIZABLE
      promise: serializable
  - playbook: ../snapshot-isolation.yaml
    labels:
      system: PostgreSQL
      setting: REPEATABLE READ
      promise: snapshot isolation
  - playbook: ../snapshot-isolation.yaml
    set: {level: serializable}
    labels:
      system: PostgreSQL
      setting: "REPEATABLE READ, checked as serializable"
      promise: snapshot isolation
    verdict: invalid
  - playbook: ../canary/postgresql-read-committed.yaml
    labels:
      system: PostgreSQL
      setting: "READ COMMITTED, checked as snapshot isolation"
      promise: read committed
    verdict: invalid
  - playbook: ../predicates.yaml
    labels:
      system: PostgreSQL
      setting: "SERIALIZABLE, with predicates"
      promise: serializable
  - playbook: ../predicates.yaml
    set: {isolation: repeatable read, updates: 0}
    labels:
      system: PostgreSQL
      setting: "REPEATABLE READ, with predicates, checked as serializable"
      promise: snapshot isolation
    verdict: invalid
    symptom: "^G2:"
