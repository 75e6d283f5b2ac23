name: valkey-cluster
about: >-
  Valkey Cluster with three shards. At first n1 to n3 are the primaries, and the other nodes follow them in turn.
  A write counts as acknowledged when WAIT has confirmed that a replica has it.

parameters:
  program: valkey               # or redis
  version: 9.1.0
  wait: 1                       # the replicas that must confirm a write
  reads: primary                # `replica` lets replicas answer
  redirects: follow             # `report` answers MOVED with NotLeader, so that Ordeal calls the other node
  appendonly: "yes"
  node_timeout_ms: 2000
  flags: []

install:
  sources:
    server: [{conda: "{{ program }}-server=={{ version }}"}]
  packages: {python3: python3}
  upload:
    - {from: ./valkey-admin.py, to: &admin /var/lib/ordeal/bin/valkey-admin.py}

data: [/var/lib/ordeal/valkey]

daemon:
  argv: ["{{ sources.server }}/bin/{{ program }}-server", --bind, "{{ node.address }}", --protected-mode, "no",
         --dir, /var/lib/ordeal/valkey, --save, "", --appendonly, "{{ appendonly }}", --appendfsync, always,
         # By default, a replica only gives up a broken connection after a minute.
         --repl-timeout, "5", --repl-ping-replica-period, "1",
         --repl-diskless-sync-delay, "0", --cluster-enabled, "yes", --cluster-announce-ip, "{{ node.address }}",
         --cluster-node-timeout, "{{ node_timeout_ms }}", --cluster-require-full-coverage, "no",
         --cluster-allow-replica-migration, "no", {for: flags, args: ["{{ item }}"]}]
  log: /var/log/ordeal-valkey.log

once:
  init:
    - [*admin, form, &cli "{{ sources.server }}/bin/{{ program }}-cli", &me "{{ node.address }}",
       &all {for: founders, args: ["{{ item.address }}"]}]

version:
  command: [*cli, -h, *me, info, server]
  answer: (text | split(program ~ "_version:") | list)[1] | split | first
ready:
  command: [*cli, -h, *me, cluster, info]
  answer: "'cluster_state:ok' in text"

groups:
  command: [*cli, --json, -h, *me, cluster, shards]
  list: json
  # A shard is named after the id of its first node.
  name: (nodes | selectattr("address", "in", item.nodes | map(attribute="ip") | list) | first).id
  # After a failover, the old primary is still listed as one, with the health `fail`.
  leader: item.nodes | selectattr("role", "eq", "master") | sort(attribute="health") | map(attribute="ip") | last
  nodes: item.nodes | map(attribute="ip")
  quorum: wait + 1              # the primary, and the replicas that confirm a write
  electors: leaders             # a majority of the primaries elects a replica
  slot: (key | crc16) % 16384
  slots: item.slots | batch(2)

state:                          # a script reads the position and the data at one moment
  command:
    - *cli
    - -h
    - *me
    - eval
    - |
      local info, keys = redis.call('info', 'replication'), redis.call('keys', '*')
      if info:find('master_link_status:down') then return redis.error_reply('it has no primary') end
      table.sort(keys)
      return cjson.encode({info:match('master_replid:(%x+)') .. ':' .. info:match('master_repl_offset:(%d+)'),
                           redis.sha1hex(cjson.encode(keys))})
    - "0"
  answer: json

chores:                         # each acts on the shard of its node
  failover: [[*admin, failover, *cli, *me, *all]]
  migrate: [[*admin, migrate, *cli, *me, *all]]
faults:
  open-slot:                    # a migration that has moved the keys, and is only completed at the heal
    on: leader
    install: [*admin, open-slot, *cli, *me, *all]
    verify: [test, -e, /var/lib/ordeal/valkey-open-slot]
    heal: [*admin, close-slot, *cli, *me, *all]
    destroys_data: false

# Its specification allows a failover to lose acknowledged writes, so no page is cited here.
promises:
  nodes: [6]
  workloads: [set]              # a deposed primary answers reads for a while, so a register is not linearizable
  checks: {set: set-acknowledged}
  available_within: 15s
  restart_after_disk_error: true
  faults: [{command: open-slot, every: 8s, for: 4s}]

client:
  exec:
    argv: [python3, ./valkey-client.py, "{{ wait }}", "{{ reads }}", "{{ redirects }}"]
    shared: true
    python: [redis==4.3.4]
  timeout: 3s

operations:
  read: {harmless: true}
  write: {}
  set.add: {}
