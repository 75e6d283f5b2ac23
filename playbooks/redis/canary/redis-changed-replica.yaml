name: canary-redis-changed-replica
about: >-
  Someone writes to a replica directly. Clients only read the primary, so only the comparison of the replicas shows it.
  The run must be invalid.

parameters:
  command: SADD                 # SISMEMBER only reads the replica, and the run is valid

system: {use: redis-sentinel, with: {down_ms: 30000}}
nodes: 3
time: {before: 1s, during: 2s, after: 1s}
workloads:
  - {kind: set, clients: 3, rate: 50/s}
faults:
  - command:
      name: stray-command
      on: n3
      install:
        - sh
        - -ec
        - |
          cli="redis-cli -e -h $(sed -n 's/^bind //p' /var/lib/ordeal/redis/redis.conf)"
          until $cli info replication | grep -q master_link_status:up; do sleep 0.1; done
          $cli config set replica-read-only no
          $cli "$0" k0 -1
          touch /run/stray-command
        - ${command}
      verify: [test, -e, /run/stray-command]
      heal: [rm, -f, /run/stray-command]
    at: 0s
    for: 500ms
