name: etcd-examples
playbooks:
  - ../append.yaml
  - ../failpoints.yaml
  - ../members.yaml
  - ../predicates.yaml
  - ../set.yaml
  - ../tls.yaml
  - ../watch.yaml
runs:
  - {playbook: ../tls.yaml, set: {serializable: true}, labels: {playbook: etcd-tls-serializable}, verdict: invalid}
  - {playbook: ../canary/etcd-watch-compaction.yaml, labels: {playbook: canary-etcd-watch-compaction}, verdict: invalid}
