name: etcd
about: >-
  etcd, by default from Debian's package `etcd-server`, called through its JSON gateway, which encodes keys and
  values in base64. With `serializable: true`, members answer reads from their own state, which is
  not linearizable.

parameters:
  serializable: false
  version: ""                   # such as 3.4.16 or 3.6.15
  server: null                  # your own instead: a program, an archive, a folder or a URL
  sha256: null                  # its checksum
  release: null                 # use the etcd of this Debian release: `trixie` has 3.5
  failpoints: ""                # build etcd with gofail, and set these; see etcd/failpoints.yaml
  snapshot_count: null          # entries between two snapshots
  catchup_entries: null         # entries that are kept after a snapshot; needs a `version` from 3.6 on
  commit_ms: null               # the longest time between two commits of its database
  pre_vote: null                # the default is true from 3.5 on
  client_port: 2379
  peer_port: 2380
  heartbeat_ms: 50
  election_ms: 500

install:
  sources:
    etcd:
      - {when: "release == 'trixie' and not machine.debian", go: go.etcd.io/etcd/server/v3@v3.5.16}
      - {when: server, path: "{{ server }}", sha256: "{{ sha256 or '' }}"}
      - {when: "version == '3.4.23'", debian: etcd-server/bookworm=3.4.23}    # no other registry has it
      - {when: "version == '3.5.16' and machine.debian", debian: etcd-server/trixie=3.5.16}
      - {when: "version and version is startingwith('3.4.')", conda: "etcd=={{ version }}"}
      - {when: version, go: "go.etcd.io/etcd/server/v3@v{{ version }}"}
      - {packages: {etcd-server: etcd}}
    etcdctl:                    # for backups; the package of conda-forge has it
      - {when: "version == '3.4.23'", debian: etcd-client/bookworm=3.4.23}
      - {when: "release == 'trixie' and not server", go: go.etcd.io/etcd/etcdctl/v3@v3.5.16}
      - {when: "version and version is not startingwith('3.4.')", go: "go.etcd.io/etcd/etcdctl/v3@v{{ version }}"}
    etcdutl:                    # exists from 3.5 on
      - {when: "release == 'trixie' and not server", go: go.etcd.io/etcd/etcdutl/v3@v3.5.16}
      - {when: "version and version is not startingwith('3.4.')", go: "go.etcd.io/etcd/etcdutl/v3@v{{ version }}"}
  build:
    when: failpoints
    packages:
      golang-go: go
      golang-etcd-server-dev: /usr/share/gocode/src/go.etcd.io/etcd
      golang-github-etcd-io-gofail: gofail
      golang-github-etcd-io-gofail-dev: /usr/share/gocode/src/go.etcd.io/gofail
    commands: [[sh, etcd-gofail.sh, build/etcd]]
  upload:
    - {when: failpoints, from: ./build/etcd, to: /var/lib/ordeal/bin/etcd}
    - when: release and (release != 'trixie' or machine.debian)
      package: etcd-server/{{ release }}
      from: usr/bin/etcd
      to: /var/lib/ordeal/bin/etcd

data: [/var/lib/ordeal/etcd]

daemon:
  argv:
    - >-
      {{ '/var/lib/ordeal/bin/' if failpoints or release and (release != 'trixie' or machine.debian)
      else sources.etcd ~ '/bin/' if sources.etcd else '' }}etcd
    - --name={{ node.name }}
    - --data-dir=/var/lib/ordeal/etcd
    - --listen-client-urls=http://{{ node.address }}:{{ client_port }}
    - --advertise-client-urls=http://{{ node.address }}:{{ client_port }}
    - --listen-peer-urls=http://{{ node.peer_address }}:{{ peer_port }}
    - --initial-advertise-peer-urls=http://{{ node.peer_address }}:{{ peer_port }}
    - >-
      --initial-cluster={% for n in members %}{{ n.name }}=http://{{ n.peer_address }}:{{ peer_port
      }}{{ "" if loop.last else "," }}{% endfor %}
    - --initial-cluster-state={{ "existing" if node.joins else "new" }}
    - --heartbeat-interval={{ heartbeat_ms }}
    - --election-timeout={{ election_ms }}
    - {when: snapshot_count, args: ["--snapshot-count={{ snapshot_count }}"]}
    - when: catchup_entries and version and (version | split('.'))[1] | int >= 6
      args: ["--snapshot-catchup-entries={{ catchup_entries }}"]
    - {when: commit_ms, args: ["--backend-batch-interval={{ commit_ms }}ms"]}
    - {when: pre_vote is not none, args: ["--pre-vote={{ pre_vote | tojson }}"]}
    - --logger=zap
    - --log-outputs=stderr
  # Without the second, etcd 3.4 refuses to run on arm64.
  env: {GOFAIL_FAILPOINTS: "{{ failpoints }}", ETCD_UNSUPPORTED_ARCH: arm64}
  log: /var/log/ordeal-etcd.log

messages: {ports: ["{{ peer_port }}"]}

version: {http: {path: /version}, answer: json.etcdserver}

ready:
  http: {path: /health}
  answer: status == 200 and json.health == 'true'
  within: 30s

leader:
  http: {method: POST, path: /v3/maintenance/status, body: "{}"}
  # Member ids are hashes. The node whose own id is the leader's id answers with its name.
  answer: node.name if json.header.member_id == json.leader else none

# All keys, from the member's own data. The gateway's hash also covers data that may differ.
state:
  http: {method: POST, path: /v3/kv/range, body: '{"key":"AA==","range_end":"AA==","serializable":true}'}
  answer: "[json.header.revision, json.kvs or []]"

health:
  alarms:
    http: {method: POST, path: /v3/maintenance/status, body: "{}"}
    answer: "(json.errors or []) | reject('eq', 'etcdserver: no leader') | list"
  commit:                       # the list of alarms is read through the log
    http: {method: POST, path: /v3/maintenance/alarm, body: "{}"}
    answer: status == 200
  stored:                       # a member whose log hangs stops applying entries
    http: {method: POST, path: /v3/maintenance/status, body: "{}"}
    answer: json.raftAppliedIndex | int
  state:                        # the number of keys, and the names and revisions of the first 10,000
    http:
      method: POST
      path: /v3/kv/range
      body: '{"key":"AA==","range_end":"AA==","serializable":true,"keys_only":true,"limit":10000}'
    answer: "[json.header.revision, [json.count or 0, json.kvs or []]]"

# Not /v3/maintenance/status, which reads the term and the leader at different moments.
raft:
  http: {path: /debug/vars}
  groups: "[json['raft.status']]"
  answers:
    id: item.id
    term: item.term
    leader: item.lead if item.lead != '0' else none
    vote: item.vote if item.vote != '0' else none
    commit: item.commit

gauges:
  http: {method: POST, path: /v3/maintenance/status, body: "{}"}
  answers:
    term: json.raftTerm | int
    commit: json.raftIndex | int
    applied: json.raftAppliedIndex | int

members:
  starts: when-added            # etcd refuses to start before the cluster has added it
  view:
    http: {method: POST, path: /v3/cluster/member/list, body: "{}"}
    voters: json.members | rejectattr("isLearner") | map(attribute="peerURLs") | map("first")
    learners: json.members | selectattr("isLearner") | map(attribute="peerURLs") | map("first")
    history: json.header.cluster_id
  add:
    method: POST
    path: /v3/cluster/member/add
    body: '{"peerURLs":["http://{{ target.peer_address }}:{{ peer_port }}"]}'
  add-learner:
    method: POST
    path: /v3/cluster/member/add
    body: '{"peerURLs":["http://{{ target.peer_address }}:{{ peer_port }}"],"isLearner":true}'
  # etcd assigns the member ids: find a member's id by its peer URL.
  promote:
    method: POST
    path: /v3/cluster/member/promote
    body: >-
      {"ID":"{% for m in json.members if "http://" ~ target.peer_address | bracketed ~ ":" ~ peer_port in m.peerURLs
      %}{{ m.ID }}{% endfor %}"}
  remove:
    method: POST
    path: /v3/cluster/member/remove
    body: >-
      {"ID":"{% for m in json.members if "http://" ~ target.peer_address | bracketed ~ ":" ~ peer_port in m.peerURLs
      %}{{ m.ID }}{% endfor %}"}
  transfer:
    method: POST
    path: /v3/maintenance/transfer-leadership
    body: >-
      {"targetID":"{% for m in json.members if "http://" ~ target.peer_address | bracketed ~ ":" ~ peer_port in
      m.peerURLs %}{{ m.ID }}{% endfor %}"}
  readdress:
    method: POST
    path: /v3/cluster/member/update
    body: >-
      {"peerURLs":["http://{{ target.peer_address }}:{{ peer_port }}"],
      "ID":"{% for m in json.members if m.name == target.name %}{{ m.ID }}{% endfor %}"}
  adds-only-when-healthy: true
  learners-max: 1
  again: "'in sync' in text or 'started members' in text"

# Needs etcdctl on the hosts, and from 3.5 on etcdutl. Debian has them in `etcd-client`.
backup:
  sources: [etcdctl, etcdutl]
  check:                        # an older tool accepts a newer snapshot, and makes a folder at which the server panics
    - env
    - &tools >-
      PATH={% for folder in [sources.etcdutl, sources.etcdctl, sources.etcd] if folder %}{{ folder }}/bin:{{ folder }}/usr/bin:{%
      endfor %}/usr/local/bin:/usr/bin:/bin
    - sh
    - -ec
    - |
      needed=$(echo "$ORDEAL_SERVER_VERSION" | cut -d. -f1,2)
      command -v etcdctl >/dev/null || { echo "etcdctl is missing; install that of etcd $needed" >&2; exit 1; }
      tool=$(command -v etcdutl || echo etcdctl)
      found=$("$tool" version | sed -n '1s/.*version: //p' | cut -d. -f1,2)
      if [ "$(printf '%s\n' "$needed" "$found" | sort -V | head -n 1)" != "$needed" ]; then
        echo "$tool is of etcd $found, and cannot restore the data of $needed; install etcdctl and etcdutl of $needed" >&2
        exit 1
      fi
      "$tool" snapshot restore --help | grep -q bump-revision ||
        echo "$tool has no --bump-revision, so revisions are issued again, and clients that hold one must be restarted"
  save:
    - env
    - *tools
    - sh
    - -ec
    - 'etcdctl snapshot save "$0" "$@" >&2'
    - "{{ file }}"
    - --endpoints={{ node.address }}:{{ client_port }}
  verify:                       # only a restore checks the snapshot's hash
    - env
    - *tools
    - sh
    - -ec
    - '"$(command -v etcdutl || echo etcdctl)" snapshot restore "$0" --data-dir="$0.trial" >&2'
    - "{{ file }}"
  restore:                      # revisions continue at the time in microseconds, and the cluster gets a new ID
    - env
    - *tools
    - sh
    - -ec
    - |
      tool=$(command -v etcdutl || echo etcdctl) now=$(date +%s)000000
      revision=$("$tool" snapshot status "$0" -w fields | sed -n 's/^"Revision" : //p')
      if "$tool" snapshot restore --help | grep -q bump-revision; then
        set -- "$@" --mark-compacted --bump-revision=$((now - revision))
      fi
      "$tool" snapshot restore "$0" --data-dir="$0.new" --initial-cluster-token="$now" "$@" >&2
      mv "$0.new/member" /var/lib/ordeal/etcd/
    - "{{ file }}"
    - --name={{ node.name }}
    - --initial-cluster={{ node.name }}=http://{{ node.peer_address }}:{{ peer_port }}
    - --initial-advertise-peer-urls=http://{{ node.peer_address }}:{{ peer_port }}

chores:
  compact:                      # ends the watches that are behind
    - {method: POST, path: /v3/maintenance/status, body: "{}"}
    - {method: POST, path: /v3/kv/compaction, body: '{"revision":"{{ json.header.revision }}","physical":true}'}
  defragment: [{method: POST, path: /v3/maintenance/defragment, body: "{}"}]

# Known failures of 3.7.5:
# - After a kill in its first start, it exits at each start or never becomes ready, as in its issues 16596 and 12578.
# - After a failed write to its log, each start ends with `crc mismatch`.
# - A removed member panics at a request for its status: https://github.com/etcd-io/etcd/issues/21966
# - If the sync of `member/` fails in its first start, it panics in `wal.(*WAL).Save`: `wal.Create` loses the error.
# - A new member exits if it reaches no other one in its first start, with "cannot fetch cluster info from peer urls".
# 3.5.16 also panics if the disk is full while it defragments: https://github.com/etcd-io/etcd/issues/18810
promises:
  documented: https://etcd.io/docs/v3.5/learning/api_guarantees/
  with: {snapshot_count: 100}   # so that short runs have snapshots
  nodes: [1, 3, 5]
  available_within: 15s
  settings:
    snapshot_count: {from: 5, to: 300}
    catchup_entries: {from: 1, to: 5000}
    commit_ms: {from: 20, to: 1000}
    election_ms: [250, 500, 1000]
    pre_vote: [true, false]

client:
  http: {address: "http://{{ node.address }}:{{ client_port }}"}
  exec:                         # for watches, which are streams
    argv: [python3, ./etcd-watch-client.py, "{{ client_port }}"]
    shared: true
  timeout: 2s
  outcome:
    - {info: true, error: "json.error or status"}

operations:
  read:
    request:
      method: POST
      path: /v3/kv/range
      body: '{"key":"{{ key | base64 }}","serializable":{{ serializable | tojson }}}'
    harmless: true
    outcome:
      - {ok: status == 200 and json.kvs, value: "json.kvs[0].value | unbase64 | fromjson"}
      - {ok: status == 200 and json.header, value: none}
  write:
    request:
      method: POST
      path: /v3/kv/put
      body: '{"key":"{{ key | base64 }}","value":"{{ value | tojson | base64 }}"}'
    outcome:
      - {ok: status == 200 and json.header}
  ballast:
    request:
      method: POST
      path: /v3/kv/put
      body: '{"key":"{{ key | base64 }}","value":"{{ value | tojson | base64 }}"}'
    outcome:
      - {ok: status == 200 and json.header}
  cas:
    request:
      method: POST
      path: /v3/kv/txn
      body: >-
        {"compare":[{% if value[0] is none -%}
        {"key":"{{ key | base64 }}","target":"VERSION","result":"EQUAL","version":"0"}
        {%- else -%}
        {"key":"{{ key | base64 }}","target":"VALUE","result":"EQUAL",
        "value":"{{ value[0] | tojson | base64 }}"}
        {%- endif %}],
        "success":[{"requestPut":{"key":"{{ key | base64 }}",
        "value":"{{ value[1] | tojson | base64 }}"}}]}
    outcome:
      - {ok: status == 200 and json.succeeded}
      - {fail: status == 200 and json.header, error: "'mismatch'"}

  register.delete: &delete
    request: {method: POST, path: /v3/kv/deleterange, body: '{"key":"{{ key | base64 }}"}'}
    outcome:
      - {ok: status == 200 and json.header}
  kv.delete: *delete

  watch.write:
    request:
      method: POST
      path: /v3/kv/put
      body: '{"key":"{{ key | base64 }}","value":"{{ value | tojson | base64 }}"}'
    outcome:
      - {ok: status == 200 and json.header, value: json.header.revision | int}
  watch.delete:
    request: {method: POST, path: /v3/kv/deleterange, body: '{"key":"{{ key | base64 }}"}'}
    outcome:
      - {ok: status == 200 and json.deleted, value: json.header.revision | int}
      - {ok: status == 200 and json.header, value: none}
  watch.read:
    request: {method: POST, path: /v3/kv/range, body: '{"key":"{{ key | base64 }}"}'}
    harmless: true
    outcome:
      - ok: status == 200 and json.header
        value: "[json.header.revision | int, json.kvs[0].value | unbase64 | fromjson if json.kvs else none]"
  watch.compact:
    request: {method: POST, path: /v3/kv/compaction, body: '{"revision":"{{ value }}"}'}
    outcome:
      - {ok: status == 200 and json.header}
      - {fail: "'required revision' in text", error: "'out of range'"}
  watch.watch: {harmless: true}

  # A set is the range of keys that begin with `KEY/`.
  set.add:
    request:
      method: POST
      path: /v3/kv/put
      body: '{"key":"{{ (key ~ "/" ~ value) | base64 }}","value":"{{ value | tojson | base64 }}"}'
    outcome:
      - {ok: status == 200 and json.header}
  set.remove:
    request: {method: POST, path: /v3/kv/deleterange, body: '{"key":"{{ (key ~ "/" ~ value) | base64 }}"}'}
    outcome:
      - {ok: status == 200 and json.header}
  set.read:
    request:
      method: POST
      path: /v3/kv/range
      body: >-
        {"key":"{{ (key ~ "/") | base64 }}","range_end":"{{ (key ~ "0") | base64 }}",
        "serializable":{{ serializable | tojson }}}
    harmless: true
    outcome:
      - ok: status == 200 and json.header
        value: >-
          [{% for kv in json.kvs %}{{ kv.value | unbase64 }}{{ "" if loop.last else "," }}{% endfor %}]

  # A list is the range of keys that begin with `KEY/`, in creation order. Keys created by one
  # transaction share a revision, and etcd returns them in any order. Their values increase, so the
  # template sorts by revision and then by value.
  append.txn:
    request:
      method: POST
      path: /v3/kv/txn
      body: >-
        {"success":[{% for op in value %}{% if op[0] == 'r' -%}
        {"requestRange":{"key":"{{ (op[1] ~ "/") | base64 }}",
        "range_end":"{{ (op[1] ~ "0") | base64 }}"}}
        {%- else -%}
        {"requestPut":{"key":"{{ (op[1] ~ "/" ~ op[2]) | base64 }}",
        "value":"{{ op[2] | tojson | base64 }}"}}
        {%- endif %}{{ "" if loop.last else "," }}{% endfor %}]}
    outcome:
      - ok: status == 200 and json.succeeded
        value: >-
          [{% for op in value %}{% if op[0] == 'r' -%}
          {% set lines %}{% for kv in json.responses[loop.index0].response_range.kvs -%}
          {{ "%020d %020d" | format(kv.create_revision | int, kv.value | unbase64 | int) }},
          {%- endfor %}{% endset -%}
          ["r",{{ op[1] | tojson }},[{% for line in (lines | trim(",") | split(",") | sort) if line -%}
          {{ line | split | last | int }}{{ "" if loop.last else "," }}{% endfor %}]]
          {%- else -%}{{ op | tojson }}{%- endif %}{{ "" if loop.last else "," }}{% endfor %}]

  # A prefix ends in `/`, and `0` is the next character. etcd has no filters, so the template applies them.
  predicates.scan: &rows
    request:
      method: POST
      path: /v3/kv/txn
      body: >-
        {"success":[{% for op in value %}{% if op[0] == 'rp' -%}
        {"requestRange":{"key":"{{ op[1].prefix | base64 }}","range_end":"{{ (op[1].prefix[:-1] ~ "0") | base64 }}"}}
        {%- elif op[0] == 'r' -%}{"requestRange":{"key":"{{ op[1] | base64 }}"}}
        {%- elif op[2] is none -%}{"requestDeleteRange":{"key":"{{ op[1] | base64 }}"}}
        {%- else -%}{"requestPut":{"key":"{{ op[1] | base64 }}","value":"{{ op[2] | tojson | base64 }}"}}
        {%- endif %}{{ "" if loop.last else "," }}{% endfor %}]}
    outcome:
      - ok: status == 200 and json.succeeded
        value: >-
          [{% for op in value %}{% if op[0] == 'w' %}{{ op | tojson }}{% else -%}
          {% set kvs = json.responses[loop.index0].response_range.kvs or [] -%}
          ["{{ op[0] }}",{{ op[1] | tojson }},{% if op[0] == 'r' %}{{ kvs[0].value | unbase64 if kvs else "null" }}
          {%- else %}{% set filter = op[1].where or ["mod", 1, 0] %}{{ "{" }}
          {%- for kv in kvs if (kv.value | unbase64 | int) % filter[1] == filter[2] -%}
          "{{ kv.key | unbase64 }}":{{ kv.value | unbase64 }}{{ "" if loop.last else "," }}
          {%- endfor %}{{ "}" }}{% endif %}]{% endif %}{{ "" if loop.last else "," }}{% endfor %}]
  predicates.update: *rows
  predicates.scan-update: *rows
