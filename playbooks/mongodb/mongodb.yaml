name: mongodb
about: A MongoDB replica set. Clients talk to the primary, and the driver's retries are turned off.

parameters:
  version: 8.0.23
  server: null                  # your own instead: a program, an archive, a folder or a URL
  sha256: null                  # its checksum
  w: majority                   # the write concern; with 1, a failover can roll writes back
  read_concern: linearizable    # outside transactions; `majority` and `local` can return old values
  election_ms: 2000
  port: 27017

install:
  sources:
    mongod:
      - {when: server, path: "{{ server }}", sha256: "{{ sha256 or '' }}"}
      - {conda: "mongodb=={{ version }}"}
    pymongo: [{pypi: pymongo==4.20.0, packages: {python3: /usr/bin/python3}}]
  upload:
    - {from: ./mongodb-admin.py, to: /var/lib/ordeal/bin/mongodb-admin.py, mode: "644"}

data: [/var/lib/ordeal/mongodb]
files:
  /var/lib/ordeal/mongodb-admin.sh: |
    PYTHONPATH={{ sources.pymongo }}/lib exec /usr/bin/python3 -S /var/lib/ordeal/bin/mongodb-admin.py {{ port }} "$@"

daemon:
  argv:
    - "{{ sources.mongod }}/bin/mongod"
    - --replSet=ordeal
    - --dbpath=/var/lib/ordeal/mongodb
    - --bind_ip={{ [node.address, node.peer_address] | unique | join(",") }}
    - --port={{ port }}
    - --nounixsocket
    - --wiredTigerCacheSizeGB=0.25
    - --oplogSize=100
    - --setParameter=diagnosticDataCollectionEnabled=false
    - when: "(version | string | split('.') | first | int) >= 5"    # by default, a stop then takes 15 s
      args: [--setParameter=shutdownTimeoutMillisForSignaledShutdown=100]
  log: /var/log/ordeal-mongodb.log

messages: {ports: ["{{ port }}"]}

version:
  command: [sh, /var/lib/ordeal/mongodb-admin.sh, "{{ node.address }}", buildInfo]
  answer: json.version
ready:
  command: [sh, /var/lib/ordeal/mongodb-admin.sh, "{{ node.address }}", isMaster]
  answer: json.ok == 1
  within: 90s
leader:
  command: [sh, /var/lib/ordeal/mongodb-admin.sh, "{{ node.address }}", isMaster]
  answer: json.primary
state:
  command: [sh, /var/lib/ordeal/mongodb-admin.sh, "{{ node.address }}", digest]
  answer: json

once:
  init:
    - [sh, /var/lib/ordeal/mongodb-admin.sh, "{{ node.address }}", initiate, "{{ election_ms }}",
       "{{ nodes | map(attribute='peer_address') | join(' ') }}"]

chores:
  checkpoint: [[sh, /var/lib/ordeal/mongodb-admin.sh, "{{ node.address }}", fsync]]
  compact: [[sh, /var/lib/ordeal/mongodb-admin.sh, "{{ node.address }}", compact]]

promises:
  nodes: [3]
  level: snapshot-isolation
  settings: {election_ms: [1000, 2000]}
  situations:
    election: Starting an election
    log-truncated: Starting rollback
    snapshot-taken: saving checkpoint snapshot
  sweep: {nodes: 1}

client:
  exec:
    argv: [python3, ./mongodb-client.py, "{{ port }}", "{{ w }}", "{{ read_concern }}"]
    shared: true
    python: [pymongo==4.20.0]
  timeout: 3s

operations:
  register.read: {harmless: true}
  register.write: {}
  register.cas: {}
  set.add: {}
  set.remove: {}
  set.read: {harmless: true}
  append.txn: {}
