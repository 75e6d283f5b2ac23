name: nats
about: >-
  NATS with JetStream: a replicated stream as a log, a work queue, and a key-value bucket as registers. The server is
  by default the version of Debian 13, and the client library comes from PyPI.

parameters:
  version: ""                   # such as 2.14.7
  server: null                  # your own instead: a program, an archive, a folder or a URL
  sha256: null                  # its checksum
  release: trixie               # without these, the Debian release whose server is used
  binary: null                  # or a program in the PATH, or its path
  sync_interval: null           # `always` or a time, from 2.10 on; the default is two minutes
  reads: leader                 # `direct`: every replica answers reads of the bucket
  logs: one-stream              # `a-stream-each`: each key of a log has a stream, which `purge` empties
  client_port: 4222
  cluster_port: 6222
  monitor_port: 8222

install:
  sources:
    nats-server:
      - {when: server, path: "{{ server }}", sha256: "{{ sha256 or '' }}"}
      - {when: "version == '2.10.27' and machine.debian", debian: nats-server/trixie=2.10.27}
      - {when: version, go: "github.com/nats-io/nats-server/v2@v{{ version }}"}
      - {when: "release == 'trixie' and not (binary or machine.debian)", go: github.com/nats-io/nats-server/v2@v2.10.27}
  upload:
    - {when: binary, from: "{{ binary }}", to: /var/lib/ordeal/bin/nats-server}
    - when: not (binary or sources['nats-server'])
      package: nats-server/{{ release }}
      from: usr/sbin/nats-server
      to: /var/lib/ordeal/bin/nats-server
    - {from: ./nats-admin.py, to: /var/lib/ordeal/bin/nats-admin}
  packages: {python3: /usr/bin/python3}

data: [/var/lib/ordeal/nats]
files:
  /var/lib/ordeal/nats.conf: |
    server_name: {{ node.name }}
    listen: "{{ node.address }}:{{ client_port }}"
    http: "{{ node.address }}:{{ monitor_port }}"
    accounts { $SYS { users: [{user: admin, password: ordeal}] } }
    jetstream {
      store_dir: "/var/lib/ordeal/nats"
      {% if sync_interval %}sync_interval: {{ sync_interval }}{% endif %}
    }
    {% if nodes | length > 1 %}
    cluster {
      name: ordeal
      listen: "{{ node.peer_address }}:{{ cluster_port }}"
      routes: [{% for n in members %}"nats://{{ n.peer_address }}:{{ cluster_port }}"{{ "" if loop.last else "," }}{% endfor %}]
    }
    {% endif %}

daemon:
  argv: ["{{ sources['nats-server'] or '/var/lib/ordeal' }}/bin/nats-server", --config, /var/lib/ordeal/nats.conf]
  log: /var/log/ordeal-nats.log
  stop_log: ["Initiating Shutdown"]    # after SIGTERM, some versions exit with 1

version:
  http: {address: "http://{{ node.address }}:{{ monitor_port }}", path: /varz}
  answer: json.version

ready:
  http: {address: "http://{{ node.address }}:{{ monitor_port }}", path: /healthz}
  answer: status == 200
  within: 60s

leader:                         # of each stream; before there are any, that of the cluster
  http: {address: "http://{{ node.address }}:{{ monitor_port }}", path: "/jsz?streams=true"}
  answer: >-
    node.name if nodes | length == 1 else
    json.account_details[0].stream_detail | sort(attribute="name") | map(attribute="cluster.leader") if json.streams
    else json.meta_cluster.leader

# The number and the size of each stream's messages. Work queues are left out: their messages are removed outside
# the stream's own log. Without /raftz, which early versions lack, a server has no position to compare.
state:
  command:
    - /usr/bin/python3
    - -Sc
    - |
      import http.client, json
      def get(path):
          server = http.client.HTTPConnection("{{ node.address }}:{{ monitor_port }}", timeout=2)
          server.request("GET", path)
          answer = server.getresponse()
          return json.load(answer) if answer.status == 200 else {}
      before, local, after = map(get, ["/raftz?acc=$G", "/jsz?streams=1&config=1&raft=1", "/raftz?acc=$G"])
      streams = [it for account in local.get("account_details", []) for it in account.get("stream_detail", [])]
      positions, sizes = [], []
      for stream in sorted(streams, key=lambda it: it["name"]):
          if stream["config"]["retention"] == "limits":
              groups = [it.get("$G", {}).get(stream.get("stream_raft_group"), {}) for it in (before, after)]
              index, *others = {it.get(key) for it in groups for key in ("committed", "applied")}
              is_settled = index is not None and not others
              positions.append(f"{stream['name']}:{index if is_settled else 'unknown on {{ node.name }}'}")
              sizes.append([stream["state"][key] for key in ("messages", "bytes", "last_seq")])
      print(json.dumps([" ".join(positions) or "no stream on {{ node.name }}", sizes]))
  answer: json

# The group that manages JetStream. A single server has none.
raft:
  when: "nodes | length > 1 and version and (version | split('.'))[1] | int >= 11"
  http: {address: "http://{{ node.address }}:{{ monitor_port }}", path: /raftz}
  groups: "[json['$SYS']._meta_]"
  answers: {id: item.id, term: item.term, leader: item.id if item.state == 'LEADER' else none}

members:                        # of the group that manages JetStream
  starts: when-added
  view:
    http: {address: "http://{{ node.address }}:{{ monitor_port }}", path: /raftz}
    # Version 2.10 can still list a removed server. It is beyond `size`, and the leader has no index for it.
    voters: >-
      [node.name] + (json["$SYS"]._meta_.peers | items | map("last")
      | sort(attribute="last_replicated_index", reverse=true) | map(attribute="name")
      | list)[:json["$SYS"]._meta_.size - 1]
    version: json["$SYS"]._meta_.term if json["$SYS"]._meta_.state == "LEADER" else 0
  add: ["true"]                 # a server joins by itself when it starts
  remove: [/var/lib/ordeal/bin/nats-admin, "{{ node.address }}", "{{ client_port }}", remove, "{{ target.name }}"]
  transfer: [/var/lib/ordeal/bin/nats-admin, "{{ node.address }}", "{{ client_port }}", transfer, "{{ target.name }}"]
  within: 60s

once:
  # A server that loses the first election may never become a member (seen with 2.10.27).
  redeploy: 3
  settle:
    - [/var/lib/ordeal/bin/nats-admin, "{{ node.address }}", "{{ client_port }}", create, "{{ founders | length }}"]

chores:
  update-streams: [[/var/lib/ordeal/bin/nats-admin, "{{ node.address }}", "{{ client_port }}", update, "{{ node.name }}"]]

# Known failures of 2.15.3:
# - After a kill while a stream is created or updated, /healthz answers 503 or the stream is not recovered:
#   https://github.com/nats-io/nats-server/pull/3752, and like its issue 4195.
# - After `damage`, messages are missing on one node: https://github.com/nats-io/nats-server/issues/7549
promises:
  documented: https://docs.nats.io/nats-concepts/jetstream
  sweep: {nodes: 1, with: {logs: a-stream-each}}
  with: {sync_interval: always}
  nodes: [3]
  workloads: [log]
  restart_after_disk_error: true    # https://github.com/nats-io/nats-server/pull/7788
  settings: {logs: [one-stream, a-stream-each]}
  situations:
    election: JetStream cluster (no metadata|new \w+) leader
    leader-changed: JetStream cluster new \w+ leader
    snapshot-taken: snapshot starting
    snapshot-installed: Catchup for stream|replaying snapshot
  faults:                       # the files of its Raft groups and of its streams have checksums
    - {damage: {on: n1, files: "/var/lib/ordeal/nats/jetstream/*/_js_/*/*/*", which: largest, how: flip}, every: 5s, for: 1s}
    - {damage: {on: n1, files: "/var/lib/ordeal/nats/jetstream/*/streams/*/*/*", which: largest, how: flip}, every: 5s, for: 1s}

client:
  exec:
    argv: [python3, ./nats-client.py, "{{ client_port }}", "{{ reads }}", "{{ logs }}"]
    shared: true
    python: [nats-py==2.17.0]
  timeout: 2s

operations:
  read: {harmless: true}
  write: {}
  cas: {}
  send: {}
  # Not `harmless`: after an error the client starts at the beginning, which only a new process may do.
  poll: {}
  enqueue: {}
  dequeue: {}
  log.delete: {}
  log.trim: {}
  log.purge: {}
