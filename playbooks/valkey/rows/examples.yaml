name: valkey-examples
playbooks:
  - ../failover.yaml
