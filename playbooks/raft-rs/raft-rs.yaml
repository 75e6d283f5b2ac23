name: raft-rs
about: >-
  A small key-value store on raft-rs, the crate `raft` from the TiKV project. It is not TiKV. Its source is
  raft-rs/main.rs.

parameters:
  version: 0.7.0
  reads: safe                   # asks a quorum; `lease` relies on the leader's ticks
  port: 8000
  peer_port: 8100               # UDP

install:
  sources:
    raft-rs:
      - crate: raft@{{ version }} protobuf@2.28.0 tiny_http@0.12.0 crc32fast@1.4.2
        main: ./raft-rs/main.rs
        lock: "{{ './raft-rs/Cargo.lock' if version == '0.7.0' else '' }}"

data: [/var/lib/ordeal/raft-rs]

daemon:
  argv:
    - "{{ sources['raft-rs'] }}/bin/raft-rs"
    - /var/lib/ordeal/raft-rs
    - "{{ node.id }}"
    - "{{ node.address }}:{{ port }}"
    - "{{ reads }}"
    - "{{ founders | map(attribute='id') | join(',') }}"
    - {for: nodes, args: ["{{ item.peer_address }}:{{ peer_port }}"]}
  env: {RUST_LOG: info}
  log: /var/log/ordeal-raft-rs.log

version: {http: {path: /status}, answer: version}
ready: {http: {path: /status}, answer: json.leader}
leader: {http: {path: /status}, answer: json.leader or none}
state: {http: {path: /status}, answer: "[json.applied, json.hash]"}
raft:
  http: {path: /status}
  groups: "[json]"
  answers:
    id: item.id
    term: item.term
    leader: item.leader or none
    vote: item.vote or none
    commit: item.commit
    last: item.last
    terms: item.terms

members:
  view: {http: {path: /status}, voters: json.voters, learners: json.learners, version: json.applied}
  again: text == 'busy'
  add: {method: POST, path: "/members/add/{{ target.id }}"}
  add-learner: {method: POST, path: "/members/add-learner/{{ target.id }}"}
  promote: {method: POST, path: "/members/add/{{ target.id }}"}
  remove: {method: POST, path: "/members/remove/{{ target.id }}"}
  transfer: {method: POST, path: "/members/transfer/{{ target.id }}"}

promises: {available_within: 30s}

client:
  http: {address: "http://{{ node.address }}:{{ port }}"}
  timeout: 1s
  outcome:
    - {fail: status == 421, leader: json or none}
    - {info: true, error: text or status}

operations:
  read:
    request: {path: "/read/{{ key | urlencode }}"}
    harmless: true
    outcome: [{ok: status == 200, value: json}]
  write:
    request: {method: POST, path: "/write/{{ key | urlencode }}/{{ value }}"}
    outcome: [{ok: status == 200}]
  cas:
    request: {method: POST, path: "/cas/{{ key | urlencode }}/{{ value[0] | tojson }}/{{ value[1] }}"}
    outcome:
      - {ok: status == 200}
      - {fail: status == 409, error: "'mismatch'"}
  set.add:
    request: {method: POST, path: "/append/{{ key | urlencode }}/{{ value }}"}
    outcome: [{ok: status == 200}]
