name: kafka-examples
runs:
  - {playbook: ../canary/kafka-changed-replica.yaml, labels: {playbook: canary-kafka-changed-replica}, verdict: invalid}
