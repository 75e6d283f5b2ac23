# No playbook shows MDEV-38977, a lost update. It was reported for 12.2.2, which Debian does not have.
name: galera-record
runs:
  - playbook: ../record/galera-stale-reads.yaml
    set: {system.sync_wait: 0}
    labels: {bug: MDEV-38999, system: MariaDB Galera, setting: default,
             report: "https://jepsen.io/blog/2026-03-16-mariadb-galera-cluster-12.1.2"}
    verdict: invalid
    symptom: "^stale-read:"
  - playbook: ../record/galera-stale-reads.yaml
    set: {system.sync_wait: 15}
    labels: {bug: MDEV-38999, system: MariaDB Galera, setting: wsrep_sync_wait=15}
