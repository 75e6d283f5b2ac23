name: valkey-clients
playbooks:
  - ../failover.yaml
