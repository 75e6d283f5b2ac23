extends: ./valkey-cluster.yaml
name: redis-cluster
about: Redis Cluster, set up like valkey-cluster.
parameters: {program: redis, version: 7.4.0}
promises: {documented: "https://redis.io/docs/latest/operate/oss_and_stack/reference/cluster-spec/"}
