name: redis
about: >-
  A single Redis server, 7.2 or later, that syncs its log once a second. A write counts as acknowledged
  when WAITAOF has confirmed that it is on disk. For replicas, see redis-sentinel.yaml.

parameters:
  version: 8.6.0
  server: null                  # your own instead: a program, an archive, a folder or a URL
  sha256: null                  # its checksum
  appendfsync: everysec
  port: 6379

install:
  sources:
    redis-server:
      - {when: server, path: "{{ server }}", sha256: "{{ sha256 or '' }}"}
      - {conda: "redis-server=={{ version }}"}
    redis-cli:
      - {when: not (server or machine.apt), conda: "redis-server=={{ version }}"}
      - {packages: {redis-tools: redis-cli}}

data: [/var/lib/ordeal/redis]

daemon:
  argv: ["{{ sources['redis-server'] }}/bin/redis-server", --bind, "{{ node.address }}", --port, "{{ port }}",
         --protected-mode, "no", --dir, /var/lib/ordeal/redis, --save, "",
         --appendonly, "yes", --appendfsync, "{{ appendfsync }}"]
  log: /var/log/ordeal-redis.log

version:
  command: [&cli "{{ sources['redis-cli'] ~ '/bin/' if sources['redis-cli'] else '' }}redis-cli",
            -h, "{{ node.address }}", -p, "{{ port }}", info, server]
  answer: (text | split("redis_version:") | list)[1] | split | first
ready:
  command: [*cli, -h, "{{ node.address }}", -p, "{{ port }}", ping]
  answer: text | trim == 'PONG'

chores:
  rewrite-log: [[*cli, -e, -h, "{{ node.address }}", -p, "{{ port }}", bgrewriteaof]]

# Known failures:
# - 8.8.0: after a kill inside the append of a transaction, later writes are gone after the next start. Valkey has
#   fixed it: https://github.com/valkey-io/valkey/pull/4342
# - 8.6.0: after a failed fsync, it refuses writes with MISCONF, by design: https://github.com/redis/redis/pull/8419
promises:
  fails_over: false
  documented: https://redis.io/docs/latest/operate/oss_and_stack/management/persistence/
  nodes: [1]
  with: {appendfsync: always}
  settings: {appendfsync: [always, everysec]}

client:
  exec:
    argv: [python3, ./redis-waitaof-client.py, "{{ port }}"]
    shared: true
    python: [redis==4.3.4]
  timeout: 4s

operations:
  set.add: {}
  set.read: {harmless: true}
  set.remove: {}
  append.txn: {}
