name: sofajraft
about: Registers on the Java library SOFAJRaft. The service's source is sofajraft/Store.java.

parameters:
  version: 1.4.1
  reads: index                  # ReadIndex; `lease` relies on clocks; `local` can return old values
  sync_meta: true               # no effect: the library syncs the term and the vote whenever it syncs its log
  snapshot_seconds: 0           # between two snapshots; 0 for none
  port: 8000
  peer_port: 8100

install:
  sources:
    sofajraft:
      - maven: com.alipay.sofa:jraft-core:{{ version }} org.slf4j:slf4j-simple:1.7.36
        main: ./sofajraft/Store.java
    java:
      - {when: "machine.debian or machine.java >= 11", packages: {default-jre-headless: java}}
      - {conda: openjdk==17.0.18}

data: [/var/lib/ordeal/sofajraft]

daemon:
  argv:
    - "{{ sources.java ~ '/bin/' if sources.java else '' }}java"
    - -Xmx256m
    - -XX:+UseSerialGC          # this and the next option let it start faster
    - -XX:TieredStopAtLevel=1
    - --add-opens=java.base/java.util=ALL-UNNAMED    # 1.4.0 reads private fields
    - -Dsun.net.httpserver.nodelay=true
    - -Djava.io.tmpdir=/var/lib/ordeal/sofajraft    # RocksDB unpacks its library at each start
    - -Dlogging.path=/var/lib/ordeal/sofajraft      # for the logs of its RPC library
    - -Dsnapshot.seconds={{ snapshot_seconds }}
    - -cp
    - "{{ sources.sofajraft }}/lib/*"
    - Store
    - /var/lib/ordeal/sofajraft
    - "{{ node.address }}"
    - "{{ port }}"
    - "{{ node.peer_address }}:{{ peer_port }}"
    - >-
      {% for n in founders if not node.joins %}{{ n.peer_address }}:{{ peer_port }}{{ "" if loop.last else "," }}{%
      endfor %}
    - "{{ reads }}"
    - "{{ sync_meta | tojson }}"
  log: /var/log/ordeal-sofajraft.log

messages: {ports: ["{{ peer_port }}"]}

version: {http: {path: /status}, answer: version}
ready: {http: {path: /status}, answer: status == 200 and json.leader, within: 90s}
leader: {http: {path: /status}, answer: json.leader}
state: {http: {path: /state}, answer: "[json.applied, json.hash]"}
raft:
  http: {path: /status}
  groups: "[json]"
  answers: {term: item.term, leader: item.elected or none}

members:
  view: {http: {path: /status}, voters: json.voters}
  add: {method: POST, path: "/add/{{ target.peer_address }}:{{ peer_port }}"}
  remove: {method: POST, path: "/remove/{{ target.peer_address }}:{{ peer_port }}"}

promises:
  available_within: 30s
  with: {snapshot_seconds: 2}
  settings: {snapshot_seconds: {from: 1, to: 10}}
  situations:
    election: start vote and grant vote self
    snapshot-taken: Renaming .*snapshot/temp
    snapshot-sent: received InstallSnapshotResponse
    snapshot-installed: received InstallSnapshotRequest

client:
  http: {address: "http://{{ node.address }}:{{ port }}"}
  timeout: 2s
  outcome:
    - {fail: status == 421, leader: json}
    - {info: true, error: text}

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
