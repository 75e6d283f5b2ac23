name: pysyncobj
about: A small key-value store on the Python library PySyncObj. Its source is pysyncobj-server.py.

parameters:
  version: 0.3.17
  snapshot_entries: 5000        # entries between two snapshots
  port: 8000
  peer_port: 8100

install:
  sources:
    pysyncobj: [{pypi: "pysyncobj=={{ version }}", packages: {python3: /usr/bin/python3}}]
  upload:
    - {from: ./pysyncobj-server.py, to: /var/lib/ordeal/bin/pysyncobj-server.py, mode: "644"}

data: [/var/lib/ordeal/pysyncobj]

daemon:
  argv:
    - /usr/bin/python3
    - /var/lib/ordeal/bin/pysyncobj-server.py
    - /var/lib/ordeal/pysyncobj
    - "{{ node.address }}"
    - "{{ port }}"
    - "{{ node.peer_address }}:{{ peer_port }}"
    - {for: nodes, args: ["{{ item.peer_address }}:{{ peer_port }}"]}
  env: {PYTHONPATH: "{{ sources.pysyncobj }}/lib", SNAPSHOT_ENTRIES: "{{ snapshot_entries }}"}
  log: /var/log/ordeal-pysyncobj.log

messages: {ports: ["{{ peer_port }}"]}

version: {http: {path: /status}, answer: json.version}
ready: {http: {method: POST, path: /, body: '["read","ready",null]'}, answer: status == 200}
leader: {http: {path: /status}, answer: json.leader}
state: {http: {path: /data}, answer: "[json.applied, json.hash]"}
raft:
  http: {path: /status}
  groups: "[json]"
  answers: {id: item.id, term: item.term, leader: item.leader, commit: item.commit}

# Its journal is mapped into memory, and not synced.
promises: {nodes: [3], available_within: 30s, except: [power-cut, disk], settings: {snapshot_entries: {from: 50, to: 5000}}}

client:
  http: {address: "http://{{ node.address }}:{{ port }}"}
  timeout: 2s
  outcome:
    - {info: true, error: text}

operations:
  read:
    request: {method: POST, path: /, body: "{{ [f, key, value] | tojson }}"}
    harmless: true
    outcome: [{ok: status == 200, value: json}]
  write:
    request: {method: POST, path: /, body: "{{ [f, key, value] | tojson }}"}
    outcome: [{ok: status == 200}]
  ballast:
    request: {method: POST, path: /, body: "{{ ['write', key, value] | tojson }}"}
    outcome: [{ok: status == 200}]
  set.add:
    request: {method: POST, path: /, body: "{{ [f, key, value] | tojson }}"}
    outcome: [{ok: status == 200}]
