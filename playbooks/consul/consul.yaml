name: consul
about: >-
  Consul's servers, with their key-value store and their sessions. A `cas` compares an index, and a lock
  needs a session, so the client is a program.

parameters:
  version: 1.7.3
  server: null                  # your own instead: a program, an archive, a folder or a URL
  sha256: null                  # its checksum
  reads: consistent             # linearizable; `default` and `stale` can return old values
  resend: false                 # `inc` stores each value a second time, as after a timeout
  raft_multiplier: 1            # scales Raft's timeouts; Consul's default is 5
  snapshot_entries: null        # entries between two snapshots
  port: 8500
  peer_port: 8300
  gossip_port: 8301

install:
  sources:
    consul:
      - {when: server, path: "{{ server }}", sha256: "{{ sha256 or '' }}"}
      - {conda: "consul=={{ version }}"}
  packages: {python3: /usr/bin/python3}

data: [/var/lib/ordeal/consul]
files:
  # The nodes of a lab have the same host ID, so each needs a random node ID.
  /var/lib/ordeal/consul.json: |
    {"server": true, "node_name": "{{ node.name }}", "data_dir": "/var/lib/ordeal/consul",
     "bootstrap_expect": {{ 0 if node.joins else founders | length }},
     "bind_addr": "{{ node.peer_address }}", "client_addr": "{{ node.address }}",
     "retry_join": {{ members | map(attribute="peer_address") | map("bracketed") | list | tojson }},
     "retry_interval": "1s", "session_ttl_min": "1s", "disable_host_node_id": true,
     "disable_update_check": true, "disable_anonymous_signature": true,
     "ports": {"http": {{ port }}, "server": {{ peer_port }}, "serf_lan": {{ gossip_port }}, "dns": -1, "serf_wan": -1},
     {% if snapshot_entries %}"raft_snapshot_threshold": {{ snapshot_entries }}, "raft_snapshot_interval": "500ms",
     "raft_trailing_logs": {{ snapshot_entries }},{% endif %}
     "performance": {"raft_multiplier": {{ raft_multiplier }}}}

daemon:
  argv: ["{{ sources.consul }}/bin/consul", agent, -config-file=/var/lib/ordeal/consul.json]
  log: /var/log/ordeal-consul.log
  stop_log: ["Caught: signal=terminated"]    # it then exits with 1

version:
  http: {address: "http://{{ node.address }}:{{ port }}", path: /v1/agent/self}
  answer: json.Config.Version
ready:
  http: {address: "http://{{ node.address }}:{{ port }}", path: "/v1/kv/ready?consistent"}
  answer: status == 404
  within: 60s
leader:
  http: {address: "http://{{ node.address }}:{{ port }}", path: /v1/status/leader}
  answer: json or none

# All keys, from the server's own data. Only a header has the index that covers deletes, so this is a command.
state:
  command:
    - /usr/bin/python3
    - -Sc
    - |
      import hashlib, http.client, json
      server = http.client.HTTPConnection("{{ node.address }}:{{ port }}", timeout=2)
      server.request("GET", "/v1/kv/?recurse&stale")
      answer = server.getresponse()
      assert answer.status in (200, 404), answer.read()
      keys = [(it["Key"], it["Value"] or "", it["ModifyIndex"], it.get("Session") or "")
              for it in json.loads(answer.read() or "[]")]
      print(json.dumps([int(answer.headers["X-Consul-Index"]), hashlib.sha256(json.dumps(keys).encode()).hexdigest()]))
  answer: json

members:
  starts: when-added
  view:
    http: {address: "http://{{ node.address }}:{{ port }}", path: /v1/operator/raft/configuration}
    voters: json.Servers | selectattr("Voter") | map(attribute="Node")
    learners: json.Servers | rejectattr("Voter") | map(attribute="Node")
    version: json.Index
  add: ["true"]                 # a server joins by itself when it starts
  remove: ["{{ sources.consul }}/bin/consul", leave, "-http-addr={{ target.address }}:{{ port }}"]
  within: 60s

chores:
  backup: [{address: "http://{{ node.address }}:{{ port }}", path: "/v1/snapshot?stale"}]

promises:
  available_within: 30s
  with: {snapshot_entries: 100}
  settings: {snapshot_entries: {from: 20, to: 2000}}

client:
  exec:
    argv: [/usr/bin/python3, ./consul-client.py, "{{ port }}", "{{ reads }}", "{{ resend | tojson }}"]
    shared: true
  timeout: 4s

operations:
  register.read: {harmless: true}
  register.write: {}
  register.cas: {}
  set.add: {}
  set.remove: {}
  set.read: {harmless: true}
  monotonic.inc: {}
  monotonic.read: {harmless: true}
  acquire: {}
  renew: {}
  release: {}
