name: redis-examples
playbooks:
  - ../queue.yaml
  - ../reboot.yaml
runs:
  - {playbook: ../canary/redis-changed-replica.yaml, labels: {playbook: canary-redis-changed-replica}, verdict: invalid}
