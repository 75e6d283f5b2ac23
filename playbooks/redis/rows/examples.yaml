name: redis-examples
playbooks:
  - ../queue.yaml
  - ../reboot.yaml
