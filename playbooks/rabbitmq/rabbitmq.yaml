name: rabbitmq
about: >-
  A RabbitMQ cluster, by default from Debian's package `rabbitmq-server`. A quorum queue is replicated by Raft. A
  classic queue lives on one node, and unless it is durable, its messages are lost when that node stops.

parameters:
  version: ""                   # from 3.12 on, such as 4.2.5
  queue: quorum                 # or `classic`, or `transient`: classic, and not durable
  partitions: pause_minority    # what a node does when it is cut off; or `ignore`, or `autoheal`
  wal_bytes: 0                  # the size at which the Raft log moves into segments; 0 keeps RabbitMQ's default
  segment_entries: 0            # likewise for the entries of a segment
  port: 5672

install:
  sources:
    rabbitmq:
      - {when: version, conda: "rabbitmq-server=={{ version }}"}
      - {packages: {rabbitmq-server: /usr/lib/rabbitmq/bin/rabbitmq-server}}
  upload:
    - {from: ./rabbitmq-members.sh, to: /var/lib/ordeal/bin/rabbitmq-members}

data: [/var/lib/ordeal/rabbitmq]
files:
  /var/lib/ordeal/rabbitmq.conf: |
    listeners.tcp.1 = {{ node.address | unbracketed }}:{{ port }}
    loopback_users = none
    cluster_partition_handling = {{ partitions }}
    {% if wal_bytes %}raft.wal_max_size_bytes = {{ wal_bytes }}{% endif %}
    {% if segment_entries %}raft.segment_max_entries = {{ segment_entries }}{% endif %}
    cluster_formation.peer_discovery_backend = classic_config
    {% for n in members if not node.joins -%}
    cluster_formation.classic_config.nodes.{{ n.id }} = rabbit@{{ n.peer_address }}
    {% endfor %}
  /var/lib/ordeal/rabbitmq.inetrc: |
    {inet6, {{ "true" if ":" in node.peer_address else "false" }}}.
  /var/lib/ordeal/rabbitmq.path: &path >-
    {{ sources.rabbitmq ~ '/lib/rabbitmq/sbin:' ~ sources.rabbitmq ~ '/lib/erlang/bin' if sources.rabbitmq
    else '/usr/lib/rabbitmq/bin' }}:/usr/local/bin:/usr/bin:/bin:/usr/sbin:/sbin

daemon:
  argv: ["{{ sources.rabbitmq ~ '/lib/rabbitmq/sbin' if sources.rabbitmq else '/usr/lib/rabbitmq/bin' }}/rabbitmq-server"]
  env:
    PATH: *path
    HOME: /var/lib/ordeal/rabbitmq
    RABBITMQ_NODENAME: rabbit@{{ node.peer_address }}
    ERL_INETRC: /var/lib/ordeal/rabbitmq.inetrc
    RABBITMQ_USE_LONGNAME: "true"
    RABBITMQ_CONFIG_FILE: /var/lib/ordeal/rabbitmq.conf
    RABBITMQ_MNESIA_BASE: /var/lib/ordeal/rabbitmq
    RABBITMQ_LOG_BASE: /var/lib/ordeal/rabbitmq
    RABBITMQ_ENABLED_PLUGINS_FILE: /var/lib/ordeal/rabbitmq/plugins
    RABBITMQ_LOGS: "-"
    # A node that does not answer counts as down after about 5 s. Idle schedulers do not spin.
    RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS: >-
      -setcookie ordeal -kernel net_ticktime 5 +sbwt none +sbwtdcpu none +sbwtdio none
      {{ "-proto_dist inet6_tcp" if ":" in node.peer_address }}
    RUNNING_UNDER_SYSTEMD: "true"   # otherwise the server runs under a wrapper shell
  log: /var/log/ordeal-rabbitmq.log

version:
  command: [/var/lib/ordeal/bin/rabbitmq-members, call, "rabbit@{{ node.peer_address }}", rabbit_misc, version, "[]"]
  answer: json

ready:
  command: [bash, -c, "echo > /dev/tcp/{{ node.address }}/{{ port }} && echo open"]
  answer: "'open' in text"
  within: 5m                    # starting takes a minute or more on a busy machine

members:                        # the cluster has no leader; each quorum queue has its own
  view:                         # rabbitmqctl takes seconds to start
    command:
      - /var/lib/ordeal/bin/rabbitmq-members
      - call
      - rabbit@{{ node.peer_address }}
      - {when: version, args: [rabbit_nodes, list_members, "[]"]}
      - {when: not version, args: [rabbit_mnesia, cluster_nodes, "[all]"]}
    voters: text | replace("rabbit@", "") | replace("'", '"') | fromjson
  add: [/var/lib/ordeal/bin/rabbitmq-members, add, "rabbit@{{ node.peer_address }}", "rabbit@{{ target.peer_address }}"]
  remove: [/var/lib/ordeal/bin/rabbitmq-members, remove, "rabbit@{{ node.peer_address }}", "rabbit@{{ target.peer_address }}"]
  within: 5m

promises:
  documented: https://www.rabbitmq.com/docs/quorum-queues
  workloads: [queue]            # its sets are streams, which are not synced
  settings: {wal_bytes: {from: 32768, to: 4194304}, segment_entries: {from: 32, to: 4096}}
  situations:
    election: granting vote for|setting election timeout
    log-truncated: term mismatch

client:
  exec:
    argv:
      - python3
      - ./rabbitmq-client.py
      - "{{ port }}"
      - "{{ queue }}"
    shared: true
    python: [pika==1.3.2]
  timeout: 2s

operations:
  enqueue: {}
  dequeue: {}
  set.add: {}                   # sets are stored in streams
  set.read: {harmless: true}
