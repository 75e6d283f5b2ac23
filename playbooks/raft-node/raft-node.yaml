name: raft-node
about: >-
  The Raft node that ships with Ordeal. It is deployed over SSH and called over HTTP, like any other
  system.

parameters:
  binary: ordeal-node         # found beside `ordeal` or in the PATH
  bugs: []                    # bugs to switch on; needs `binary: ordeal-node-bugs`
  reads: index                # index, lease, follower or stale
  sessions: false             # number each client's operations, so that a retry is applied only once
  retries: 0                  # how often to resend a request that got no answer
  http_port: 7000
  peer_port: 7100
  groups: 1
  group: null                 # for membership commands; null shows the first group and changes all
  failpoints: []              # delays such as log-write=200@1; needs `binary: ordeal-node-bugs`
  prefer: null                # the node that leads whenever it can, such as n1
  flags: []                   # more flags for `ordeal-node serve`

install:
  upload:
    - {from: "{{ binary }}", to: "/var/lib/ordeal/bin/{{ binary | split('/') | last }}"}

data: [/var/lib/ordeal/data]
secret: /var/lib/ordeal/secret  # authenticates the nodes to each other

daemon:
  argv:
    - "/var/lib/ordeal/bin/{{ binary | split('/') | last }}"
    - serve
    - --id
    - "{{ node.id }}"
    - --data
    - /var/lib/ordeal/data
    - --cluster
    - ordeal
    - --http
    - "{{ node.address }}:{{ http_port }}"
    - --peer
    - "{{ node.peer_address }}:{{ peer_port }}"
    - --secret-file
    - /var/lib/ordeal/secret
    - for: founders             # the initial members, also for nodes that join later
      args:
        - --member
        - "{{ item.id }}={{ item.peer_address }}:{{ peer_port }},{{ item.address }}:{{ http_port }}"
    - {when: node.joins, args: [--join]}
    - {when: "groups > 1", args: [--groups, "{{ groups }}"]}
    - {for: bugs, args: [--bug, "{{ item }}"]}
    - {for: failpoints, args: [--failpoint, "{{ item }}"]}
    - {when: "prefer and prefer != node.name", args: [--priority, low]}
    - {for: flags, args: ["{{ item }}"]}
  env:                          # for tests; `ordeal cluster deploy` founds a cluster once, and adds TLS
    ORDEAL_NODE_FOUND: "true"
    ORDEAL_NODE_INSECURE_CLIENTS: "true"
  log: /var/log/ordeal-node.log
  trace: ORDEAL_NODE_TRACE    # for the flight recorder
  user: ordeal-node           # in operated clusters

messages:                     # payloads are encrypted and numbered, but each frame's kind is visible
  ports: ["{{ peer_port }}"]
  frame: {length: u32le, plus: 9}
  kinds:
    raft: '^.{8}\x04'          # appends, heartbeats, votes, and their answers
    request: '^.{8}\x05'       # forwarded commands, and pieces of snapshots
    response: '^.{8}\x06'

version: {http: {path: /status}, answer: json.version}

ready:
  http: {path: /ready}
  answer: status == 200
  within: 30s

leader:
  http: {path: /status}
  answer: json.groups[group or 0].leader

groups:                       # in the place of `leader`; every group is on all voters
  when: groups > 1 and group is none
  http: {path: /status}
  list: json.groups
  name: item.group
  leader: item.leader
  slot: (key | crc32c) % groups
  slots: "[item.group]"

state:                        # compared after a run
  http: {path: /state-hash}
  answer: >-
    [json.groups | map(attribute="applied") | join(" "), json.groups | map(attribute="hash") | join(" ")]

health:
  alarms: {http: {path: /status}, answer: "['its disk is full'] if json.disk_full else []"}
  commit:                     # every transaction goes through the log
    http: {method: POST, path: /txn, body: '{"ops":[{"f":"r","key":"ordeal-health"}]}'}
    answer: status == 200
  state:
    http: {path: /state-hash}
    answer: >-
      [json.groups | map(attribute="applied") | join(" "), json.groups | map(attribute="hash") | join(" ")]

raft:                         # Raft's invariants are checked during a run
  http: {path: /status}
  groups: json.groups
  answers:
    id: json.id
    term: item.term
    leader: item.leader
    vote: item.vote
    commit: item.commit
    last: item.last_index
    terms: item.terms
    voters: item.configuration.voters
    voters-index: item.configuration.index
    disk: json.incarnation
    synced-term: item.synced.term
    synced-vote: item.synced.vote
    synced-index: item.synced.index
    history: json.lineage

gauges:                       # read once a second during a run
  http: {path: /status}
  answers: {term: json.term, commit: json.commit, applied: json.applied}

members:                      # with `force`, because Ordeal judges the quorum itself, and some tests give it up
  view:
    http: {path: /status}
    voters: json.groups[group or 0].configuration.voters
    learners: json.groups[group or 0].configuration.learners
    changing: json.groups[group or 0].configuration.outgoing or json.membership.target
    committed: json.groups[group or 0].configuration.index <= json.groups[group or 0].commit
    wiped: json.groups[group or 0].wiped
    history: json.lineage
    version: json.groups[group or 0].configuration.index
    lag: (json.groups[group or 0].progress | selectattr("id", "eq", target.id) | first).lag
  add:                        # becomes a voter before it has the log
    method: POST
    path: /members?force=true
    headers: {content-type: application/json}
    body: >-
      {"group":{{ group | tojson }},"changes":[{"add_voter":{"id":{{ target.id }},
      "peer":"{{ target.peer_address }}:{{ peer_port }}","http":"{{ target.address }}:{{ http_port }}"}}]}
  add-learner:
    method: POST
    path: /members?force=true
    headers: {content-type: application/json}
    body: >-
      {"group":{{ group | tojson }},"changes":[{"add_learner":{"id":{{ target.id }},
      "peer":"{{ target.peer_address }}:{{ peer_port }}","http":"{{ target.address }}:{{ http_port }}"}}]}
  promote:
    method: POST
    path: /members?force=true
    headers: {content-type: application/json}
    body: '{"group":{{ group | tojson }},"changes":[{"promote":{{ target.id }}}]}'
  demote:
    method: POST
    path: /members?force=true
    headers: {content-type: application/json}
    body: '{"group":{{ group | tojson }},"changes":[{"demote":{{ target.id }}}]}'
  remove:
    method: POST
    path: /members?force=true
    headers: {content-type: application/json}
    body: '{"group":{{ group | tojson }},"changes":[{"remove":{{ target.id }}}]}'
  replace:                    # in one step, through a joint configuration
    method: POST
    path: /members?force=true
    headers: {content-type: application/json}
    body: '{"group":{{ group | tojson }},"changes":[{"promote":{{ target.id }}},{"remove":{{ other.id }}}]}'
  transfer:
    method: POST
    path: /transfer
    headers: {content-type: application/json}
    body: '{"group":{{ group | tojson }},"to":{{ target.id }}}'
  readmit:                    # after its disk was lost
    method: POST
    path: /members?force=true
    headers: {content-type: application/json}
    body: '{"changes":[{"readmit":{{ target.id }}}]}'
  readdress:                  # both at once, so the voters stay the same
    method: POST
    path: /members?force=true
    headers: {content-type: application/json}
    body: >-
      {"changes":[{"remove":{{ target.id }}},
      {"add_{{ 'voter' if target.id in json.groups[0].configuration.voters else 'learner' }}":{"id":{{ target.id }},
      "peer":"{{ target.peer_address }}:{{ peer_port }}","http":"{{ target.address }}:{{ http_port }}"}}]}

promises:
  checks: {watch: watch-latest}   # its watchers poll
  only_if: {append: groups == 1, bank: groups == 1}   # a transaction cannot span groups
  nodes: [1, 3, 5]
  available_within: 10s
  survives_emptied_disk: true
  settings:
    reads: [index, follower, lease]
    groups: [1, 1, 12]
    sessions, retries: [[false, 0], [true, 3]]
    flags:
      - [--timeout-ms, &timeout {from: 200, to: 5000}]
      - [--snapshot-entries, {from: 20, to: 500}, --keep-entries, {from: 1, to: 50}, --segment-bytes, {from: 16384, to: 262144}]
      - [--snapshot-entries, {from: 100, to: 1000}, --keep-entries, {from: 10, to: 200}, --timeout-ms, *timeout,
         {any: [--no-batching, --no-pipelining, --no-parallel-append, --no-pre-vote, --no-async-apply]}]
  sweep:
    with:
      flags: [--heartbeat-ticks, 3, --election-ticks, 25, --snapshot-entries, 100, --keep-entries, 10, --segment-bytes, 16384]

client:
  http: {address: "http://{{ node.address }}:{{ http_port }}"}
  timeout: 2s
  retries: retries
  session:
    when: sessions
    request: {method: POST, path: /sessions}
    id: json.session
    headers: {ordeal-session: "{{ session }}", ordeal-sequence: "{{ sequence }}"}
  outcome:
    - {fail: json.error.definite, error: json.error.code}
    - {info: true, error: "json.error.code or status"}

operations:
  read:
    request: {path: "/kv/{{ key | urlencode }}?read={{ reads }}"}
    harmless: true
    outcome:
      - {ok: status == 200, value: json.value, revision: json.revision}
      - {ok: "json.error.code == 'not_found'", value: none}
  write:
    request:
      method: PUT
      path: /kv/{{ key | urlencode }}
      headers: {content-type: application/json}
      body: "{{ value | tojson }}"
    outcome:
      - {ok: status == 200, revision: json.revision}
  ballast:
    request:
      method: PUT
      path: /kv/{{ key | urlencode }}
      headers: {content-type: application/json}
      body: "{{ value | tojson }}"
    outcome:
      - {ok: status == 200}
  cas:
    request:
      method: POST
      path: /kv/{{ key | urlencode }}/cas
      body: '{"expect":{{ value[0] | tojson }},"value":{{ value[1] | tojson }}}'
    outcome:
      - {ok: status == 200, revision: json.revision}
      - {fail: "json.error.code == 'mismatch'", error: "'mismatch'"}
  register.delete: &delete
    request: {method: DELETE, path: "/kv/{{ key | urlencode }}"}
    outcome:
      - {ok: status == 200}
  kv.delete: *delete

  # Sets, counters, logs and transactions use one endpoint, which takes a list of micro-operations.
  # `set.add` defines `add` for the workload `set` only.
  set.add:
    request:
      method: POST
      path: /txn
      body: '{"ops":[{"f":"append","key":{{ key | tojson }},"value":{{ value | tojson }}}]}'
    outcome:
      - {ok: status == 200}
  set.read:
    request: {path: "/kv/{{ key | urlencode }}?read={{ reads }}"}
    harmless: true
    outcome:
      - {ok: status == 200, value: json.value}
      - {ok: "json.error.code == 'not_found'", value: "[]"}
  counter.add:
    request:
      method: POST
      path: /txn
      body: '{"ops":[{"f":"add","key":{{ key | tojson }},"value":{{ value }}}]}'
    outcome:
      - {ok: status == 200}
  counter.read:
    request: {path: "/kv/{{ key | urlencode }}?read={{ reads }}"}
    harmless: true
    outcome:
      - {ok: status == 200, value: json.value}
      - {ok: "json.error.code == 'not_found'", value: "0"}
  monotonic.read:
    request: {path: "/kv/{{ key | urlencode }}?read={{ reads }}"}
    harmless: true
    outcome:
      - {ok: status == 200, value: json.value}
      - {ok: "json.error.code == 'not_found'", value: "0"}
  inc:
    request:
      method: POST
      path: /txn
      body: '{"ops":[{"f":"add","key":{{ key | tojson }},"value":1}]}'
    outcome:
      - {ok: status == 200, value: "json.results[0].value"}
  generate:
    request:
      method: POST
      path: /txn
      body: '{"ops":[{"f":"add","key":{{ key | tojson }},"value":1}]}'
    outcome:
      - {ok: status == 200, value: "json.results[0].value"}
  send:
    request:
      method: POST
      path: /txn
      body: >-
        {"ops":[{"f":"append","key":{{ key | tojson }},"value":{{ value | tojson }}},
        {"f":"r","key":{{ key | tojson }}}]}
    outcome:
      - {ok: status == 200, value: "json.results[1].value | length - 1"}
  poll:
    request: {path: "/kv/{{ key | urlencode }}?read={{ reads }}"}
    harmless: true
    outcome:
      - {ok: status == 200, value: json.value | enumerate}
      - {ok: "json.error.code == 'not_found'", value: "[]"}
  txn:
    request:
      method: POST
      path: /txn
      body: >-
        {"ops":[{% for op in value %}{"f":{{ op[0] | tojson }},"key":{{ op[1] | tojson }},
        "value":{{ op[2] | tojson }}}{{ "" if loop.last else "," }}{% endfor %}]}
    outcome:
      - ok: status == 200
        value: >-
          [{% for op in json.results %}[{{ op.f | tojson }},{{ op.key | tojson }},
          {{ op.value | tojson }}]{{ "" if loop.last else "," }}{% endfor %}]
  transfer:
    request:
      method: POST
      path: /txn
      body: >-
        {"ops":[{"f":"add","key":{{ value.from | tojson }},"value":{{ -value.amount }}},
        {"f":"add","key":{{ value.to | tojson }},"value":{{ value.amount }}}]}
    outcome:
      - {ok: status == 200}
  bank.read:
    request:
      method: POST
      path: /txn
      body: >-
        {"ops":[{% for account in value %}{"f":"r","key":{{ account | tojson }}}
        {{ "" if loop.last else "," }}{% endfor %}]}
    harmless: true
    outcome:
      - ok: status == 200
        value: >-
          {{ "{" }}{% for op in json.results %}{{ op.key | tojson }}:{{ op.value or 0 }}
          {{ "" if loop.last else "," }}{% endfor %}{{ "}" }}
  acquire:
    request:
      method: POST
      path: /lease/{{ key | urlencode }}/acquire
      body: '{"owner":"{{ process }}","ttl_ms":{{ value.ttl_ms }}}'
    outcome:
      - {ok: status == 200, value: json.token}
  renew:
    request:
      method: POST
      path: /lease/{{ key | urlencode }}/renew
      body: '{"owner":"{{ process }}","token":{{ value.token }}}'
    outcome:
      - {ok: status == 200, value: value}
  release:
    request:
      method: POST
      path: /lease/{{ key | urlencode }}/release
      body: '{"owner":"{{ process }}","token":{{ value.token }}}'
    outcome:
      - {ok: status == 200}

  # The node has no streams. Like `ordeal kv watch`, a watch asks for the latest revision of its key.
  watch.write:
    request:
      method: PUT
      path: /kv/{{ key | urlencode }}
      headers: {content-type: application/json}
      body: "{{ value | tojson }}"
    outcome:
      - {ok: status == 200, value: json.revision}
  watch.read:
    request: {path: "/kv/{{ key | urlencode }}"}
    harmless: true
    outcome:
      - {ok: status == 200, value: "[json.revision, json.value]"}
      - {ok: "json.error.code == 'not_found'", value: "[0, none]"}
  watch.watch:
    request: {path: "/kv/{{ key | urlencode }}?read={{ reads }}"}
    harmless: true
    outcome:
      - {ok: status == 200 and json.revision != value.after, value: "[[json.revision, json.value]]"}
      - {ok: "status == 200 or json.error.code == 'not_found'", value: "[]"}

  # A transaction cannot read a range, so there is no `scan-update`. A row with the value null is deleted.
  predicates.scan:
    request: {path: "/kv?prefix={{ value[0][1].prefix | urlencode }}&read={{ reads }}"}
    harmless: true
    outcome:
      - ok: status == 200 and not json.more
        value: >-
          {% set filter = value[0][1].where or ["mod", 1, 0] %}[["rp",{{ value[0][1] | tojson }},{{ "{" }}
          {%- for row in json["items"] if row.value is not none and row.value % filter[1] == filter[2] -%}
          {{ row.key | tojson }}:{{ row.value }}{{ "" if loop.last else "," }}{% endfor %}{{ "}" }}]]
  predicates.update:
    request:
      method: POST
      path: /txn
      body: >-
        {"ops":[{% for op in value %}{"f":{{ op[0] | tojson }},"key":{{ op[1] | tojson }},
        "value":{{ op[2] | tojson }}}{{ "" if loop.last else "," }}{% endfor %}]}
    outcome:
      - ok: status == 200
        value: >-
          [{% for op in json.results %}[{{ op.f | tojson }},{{ op.key | tojson }},
          {{ op.value | tojson }}]{{ "" if loop.last else "," }}{% endfor %}]
