name: nats-examples
playbooks:
  - ../members.yaml
  - ../queue.yaml
