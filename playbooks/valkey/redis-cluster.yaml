extends: ./valkey-cluster.yaml
name: redis-cluster
about: Redis Cluster, set up like valkey-cluster.
parameters: {program: redis, version: 7.4.0}
