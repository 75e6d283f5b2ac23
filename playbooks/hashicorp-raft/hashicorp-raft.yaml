name: hashicorp-raft
about: >-
  A small key-value store on the Go library hashicorp/raft, which Consul, Nomad and Vault use. Its
  source is hashicorp-raft/main.go.

parameters:
  reads: barrier                # linearizable; `verify` and `local` can return old values
  version: ""                   # of the library, such as 1.7.3; by default Debian's
  snapshot_entries: 0           # entries between two snapshots; 0 for the library's default
  http_port: 8000
  peer_port: 8100

install:
  sources:
    hashicorp-raft:
      - when: version
        go: github.com/hashicorp/raft@v{{ version }} github.com/hashicorp/raft-boltdb@v0.0.0-20230125174641-2a8082862702
        main: ./hashicorp-raft/main.go
  build:
    when: not version
    packages:
      golang-go: go
      golang-github-hashicorp-raft-dev: /usr/share/gocode/src/github.com/hashicorp/raft
      golang-github-hashicorp-raft-boltdb-dev: /usr/share/gocode/src/github.com/hashicorp/raft-boltdb
    commands:
      - [env, GO111MODULE=off, GOPATH=/usr/share/gocode, CGO_ENABLED=0, sh, -c,
         'go build -o hashicorp-raft/build/ -ldflags "-X main.libraryVersion=$(dpkg-query -W
          -f ''${Version}'' golang-github-hashicorp-raft-dev)" ./hashicorp-raft']
  upload:
    - {when: not version, from: ./hashicorp-raft/build/hashicorp-raft, to: /var/lib/ordeal/bin/hashicorp-raft}

data: [/var/lib/ordeal/hashicorp-raft]

daemon:
  argv:
    - "{{ sources['hashicorp-raft'] or '/var/lib/ordeal' }}/bin/hashicorp-raft"
    - "-http={{ node.address }}:{{ http_port }}"
    - "-peer={{ node.peer_address }}:{{ peer_port }}"
    - >-
      -peers={% for n in founders if not node.joins %}{{ n.peer_address }}:{{ peer_port }}{{ "" if loop.last else ","
      }}{% endfor %}
    - -data=/var/lib/ordeal/hashicorp-raft
    - "-reads={{ reads }}"
    - "-snapshot-entries={{ snapshot_entries }}"
  log: /var/log/ordeal-hashicorp-raft.log

messages: {ports: ["{{ peer_port }}"]}

version: {http: {path: /status}, answer: json.version or version}  # of the library

ready:
  http: {path: /status}
  answer: status == 200 and json.leader
leader:
  http: {path: /status}
  answer: json.leader or none
gauges:
  http: {path: /status}
  answers:
    term: json.stats.term | int
    commit: json.stats.commit_index | int
    applied: json.stats.applied_index | int
raft:
  http: {path: /status}
  groups: "[json]"
  answers: {id: item.id, term: item.stats.term | int, leader: item.id if item.leads else none, commit: item.stats.commit_index | int}

members:
  starts: when-added            # a node that is removed shuts down
  view: {http: {path: /status}, voters: json.voters, learners: json.learners, version: json.stats.commit_index | int}
  add: {method: POST, path: "/members/add/{{ target.peer_address }}:{{ peer_port }}"}
  add-learner: {method: POST, path: "/members/add-learner/{{ target.peer_address }}:{{ peer_port }}"}
  promote: {method: POST, path: "/members/add/{{ target.peer_address }}:{{ peer_port }}"}
  demote: {method: POST, path: "/members/demote/{{ target.peer_address }}:{{ peer_port }}"}
  remove: {method: POST, path: "/members/remove/{{ target.peer_address }}:{{ peer_port }}"}
  transfer: {method: POST, path: "/members/transfer/{{ target.peer_address }}:{{ peer_port }}"}

state: {http: {path: /state}, answer: "[json.applied, json.values]"}

chores:
  snapshot: [{method: POST, path: /snapshot}]

# Known failures of 1.7.3: a leader refuses all writes with "leadership transfer in progress", as in
# https://github.com/hashicorp/raft/issues/696, and a member keeps installing snapshots, as in https://github.com/hashicorp/raft/issues/697
# A known failure of 1.1.2 and 1.7.3: after a pause, a term goes back, as in https://github.com/hashicorp/raft/issues/695
# Known failures of 1.7.3 in a node's first start:
# - A crash in the first write to raft.db leaves "file size too small", like https://github.com/etcd-io/bbolt/issues/567
# - BootstrapCluster stores the term, and then the members. After a crash in between, it refuses to run again, and a
#   single node has "no known peers" for good.
promises:
  available_within: 30s
  with: {snapshot_entries: 100}
  settings: {snapshot_entries: {from: 20, to: 2000}}

client:
  http: {address: "http://{{ node.address }}:{{ http_port }}"}
  timeout: 2s
  rest: 5ms
  outcome:
    - {fail: status == 421, leader: json.leader or none}
    - {info: true, error: "json.error or status"}

operations:
  read:
    request: {path: "/kv/{{ key | urlencode }}"}
    harmless: true
    outcome:
      - {ok: status == 200, value: json.value}
      - {ok: status == 404, value: none}
  write:
    request:
      method: POST
      path: /kv/{{ key | urlencode }}
      body: '{"op":"put","value":{{ value | tojson }}}'
    outcome:
      - {ok: status == 200}
  ballast:
    request:
      method: POST
      path: /kv/{{ key | urlencode }}
      body: '{"op":"put","value":{{ value | tojson }}}'
    outcome:
      - {ok: status == 200}
  cas:
    request:
      method: POST
      path: /kv/{{ key | urlencode }}
      body: '{"op":"cas","old":{{ value[0] | tojson }},"value":{{ value[1] | tojson }}}'
    outcome:
      - {ok: status == 200}
      - {fail: status == 409, error: "'mismatch'"}
  add:
    request:
      method: POST
      path: /kv/{{ key | urlencode }}
      body: '{"op":"append","value":{{ value | tojson }}}'
    outcome:
      - {ok: status == 200}
