name: pgaf-gallery
runs:
  - playbook: ../failover.yaml
    labels:
      system: pg_auto_failover
      package: pg-auto-failover-cli
      setting: default
      promise: nothing committed is lost
  - playbook: ../failover.yaml
    set: {synchronous: false}
    labels:
      system: pg_auto_failover
      package: pg-auto-failover-cli
      setting: synchronous_commit=local
      promise: recent commits can be lost
    verdict: invalid
