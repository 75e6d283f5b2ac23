name: redis-sentinel
about: >-
  Redis, by default from Debian's packages `redis-server` and `redis-sentinel`: a primary and its replicas, and a
  sentinel on each node. If a majority of the sentinels cannot reach the primary, they promote a
  replica.

parameters:
  version: ""                   # such as 7.4.0
  server: null                  # your own instead: a program, an archive, a folder or a URL
  sha256: null                  # its checksum
  appendonly: "no"              # `yes` writes each change to a log on disk
  appendfsync: everysec         # `always` syncs the log before a change is acknowledged
  down_ms: 1000                 # how long the primary must be unreachable to be replaced
  port: 6379
  sentinel_port: 26379

install:
  sources:
    redis-server:
      - {when: server, path: "{{ server }}", sha256: "{{ sha256 or '' }}"}
      - {when: version, conda: "redis-server=={{ version }}"}
      - {packages: {redis-server: redis-server, redis-sentinel: redis-sentinel}}
    redis-cli:
      - {when: version and not (server or machine.apt), conda: "redis-server=={{ version }}"}
      - {packages: {redis-tools: redis-cli}}

data: [/var/lib/ordeal/redis]
files:                          # Redis and its sentinels keep their roles in these files
  /var/lib/ordeal/redis/redis.conf: |
    bind {{ node.address }}
    port {{ port }}
    protected-mode no
    dir /var/lib/ordeal/redis
    save ""
    appendonly {{ appendonly }}
    appendfsync {{ appendfsync }}
    repl-diskless-sync-delay 0
    replica-announce-ip {{ node.address }}
    {% if node.name != nodes[0].name %}replicaof {{ nodes[0].address }} {{ port }}{% endif %}
  /var/lib/ordeal/redis/sentinel.conf: |
    bind {{ node.address }}
    port {{ sentinel_port }}
    protected-mode no
    dir /var/lib/ordeal/redis
    sentinel announce-ip {{ node.address }}
    sentinel monitor ordeal {{ nodes[0].address }} {{ port }} {{ nodes | length // 2 + 1 }}
    sentinel down-after-milliseconds ordeal {{ down_ms }}
    sentinel failover-timeout ordeal 5000
    {% for replica in nodes[1:] %}sentinel known-replica ordeal {{ replica.address }} {{ port }}
    {% endfor %}

daemon:
  argv:
    - unshare                   # the sentinel ends when the server does
    - --pid
    - --fork
    - --kill-child
    - --mount-proc
    - sh
    - -c
    - '"$2" "$1/sentinel.conf" --sentinel & exec "$2" "$1/redis.conf"'
    - sh
    - /var/lib/ordeal/redis
    - "{{ sources['redis-server'] ~ '/bin/' if sources['redis-server'] else '' }}redis-server"
  log: /var/log/ordeal-redis.log

version:
  command: [&cli "{{ sources['redis-cli'] ~ '/bin/' if sources['redis-cli'] else '' }}redis-cli",
            -h, "{{ node.address }}", -p, "{{ port }}", info, server]
  answer: (text | split("redis_version:") | list)[1] | split | first

ready:                          # the sentinels must have found each other
  command: [*cli, -h, "{{ node.address }}", -p, "{{ sentinel_port }}", info, sentinel]
  answer: "'status=ok' in text and 'sentinels=' ~ (nodes | length) in text"
leader:
  command: [*cli, -h, "{{ node.address }}", -p, "{{ sentinel_port }}", sentinel,
            get-master-addr-by-name, ordeal]
  answer: text | split | first

# A script reads the position and the data at one moment. Keys that expire are left out.
state:
  command:
    - *cli
    - -h
    - "{{ node.address }}"
    - -p
    - "{{ port }}"
    - eval
    - |
      local info, keys, hash = redis.call('info', 'replication'), redis.call('keys', '*'), ''
      if info:find('master_link_status:down') then return redis.error_reply('it has no primary') end
      table.sort(keys)
      for _, key in ipairs(keys) do
        local kind, value = redis.call('type', key).ok, ''
        if kind == 'string' then value = redis.call('get', key) end
        if kind == 'list' then value = redis.call('lrange', key, 0, -1) end
        if kind == 'set' then value = redis.call('smembers', key); table.sort(value) end
        if redis.call('ttl', key) == -1 then hash = redis.sha1hex(cjson.encode({hash, key, kind, value})) end
      end
      return cjson.encode({info:match('master_replid:(%x+)') .. ':' .. info:match('master_repl_offset:(%d+)'), hash})
    - "0"
  answer: json

chores:
  rewrite-log: [[*cli, -e, -h, "{{ node.address }}", -p, "{{ port }}", bgrewriteaof]]

# A failover can lose writes.
promises: {with: {appendonly: "yes", appendfsync: always}, nodes: [1], workloads: [register, set, queue, append]}

client:
  exec:
    argv: [python3, ./redis-client.py, "{{ sentinel_port }}"]
    shared: true
    python: [redis==4.3.4]
  timeout: 2s

operations:
  read: {harmless: true}
  write: {}
  add: {}
  enqueue: {}
  dequeue: {}
  txn: {}
  register.delete: {}
  set.remove: {}
  queue.purge: {}
