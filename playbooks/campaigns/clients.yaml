# ordeal run --matrix campaigns/clients
name: clients
about: >-
  A test of the client programs that come with Ordeal. Each meets every standard fault that its cluster
  allows, and must neither exit nor cause a false alarm.
playbooks:
  - ../etcd/watch.yaml
  - ../galera/transactions.yaml
  - ../kafka/log.yaml
  - ../mongodb/failover.yaml
  - ../nats/log.yaml
  - ../postgresql/transactions.yaml
  - ../rabbitmq/queue.yaml
  - ../record/consul-paused-leader.yaml
  - ../record/etcd-leases.yaml
  - ../record/redis-waitaof.yaml
  - ../redis/durable.yaml
  - ../zookeeper/register.yaml
axes:
  faults:
    standard:
      time: {before: 2s, during: 36s, after: 14s}
      faults: {use: standard, every: 1s, times: 1, for: 4s}
      expect: {client_restarts: 0}
