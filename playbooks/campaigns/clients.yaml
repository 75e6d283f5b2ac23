# ordeal run --matrix campaigns/clients
name: clients
about: >-
  A test of the client programs that come with Ordeal. Each meets every standard fault that its cluster
  allows, and must neither exit nor cause a false alarm.
playbooks:
  - ../consul/store.yaml
  - ../etcd/watch.yaml
  - ../galera/transactions.yaml
  - ../mongodb/failover.yaml
  - ../nats/log.yaml
  - ../postgresql/transactions.yaml
  - ../rabbitmq/queue.yaml
  - ../record/etcd-leases.yaml
  - ../record/redis-waitaof.yaml
  - ../redis/durable.yaml
  - ../zookeeper/register.yaml
axes:
  faults:
    standard:
      time: {before: 2s, during: 60s, after: 12s}
      faults: {use: standard, at: 0s, for: 5s}
      expect: {client_restarts: 0}
