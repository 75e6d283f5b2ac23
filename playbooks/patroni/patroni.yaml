name: patroni
about: >-
  PostgreSQL with automatic failover by Patroni, by default from the packages `patroni`, `postgresql`
  and `etcd-server` of Debian or Ubuntu. Each node runs all three, unless `etcd_nodes` is set.

parameters:
  synchronous: true             # a commit waits for a standby, which alone can become the primary
  ttl: 5                        # seconds after which an unreachable primary is replaced; from 3.2 on, at least 20
  etcd_nodes: 0                 # so many nodes run only etcd, and the others only Patroni
  port: 5432
  version: ""                   # of Patroni, such as 4.1.5; or 15, for the PostgreSQL in /usr/lib/postgresql/15

install:
  sources:
    patroni:
      - when: version and '.' in version
        pypi: patroni[etcd3]=={{ version }}
        packages: {python3-psycopg2: /usr/lib/python3/dist-packages/psycopg2}
      - {packages: {patroni: patroni, python3-etcd: /usr/lib/python3/dist-packages/etcd/__init__.py}}
  packages: {postgresql: pg_ctlcluster, etcd-server: etcd}

data: [/var/lib/ordeal/patroni]
files:
  /var/lib/ordeal/patroni/patroni.yaml: |
    scope: ordeal
    name: {{ node.name }}
    restapi:
      listen: "{{ node.address }}:8008"
      connect_address: "{{ node.address }}:8008"
    etcd3:
      hosts: [{% for n in roles.etcd %}"{{ n.address }}:2379",{% endfor %}]
    bootstrap:
      dcs:
        ttl: {{ ttl }}
        loop_wait: 1
        retry_timeout: 2
        synchronous_mode: {{ synchronous }}
        postgresql:
          use_pg_rewind: true
          parameters: {fsync: "off", wal_log_hints: "on"}
      initdb: [encoding: UTF8, locale: C, no-sync]
    postgresql:
      listen: "{{ [node.address, node.peer_address] | unique | map('bracketed') | join(',') }}:{{ port }}"
      connect_address: "{{ node.peer_address }}:{{ port }}"
      data_dir: /var/lib/ordeal/patroni/data
      bin_dir: /var/lib/ordeal/patroni/bin
      pgpass: /var/lib/ordeal/patroni/pgpass
      authentication:
        superuser: {username: postgres, password: ordeal}
        replication: {username: postgres, password: ordeal}
      pg_hba: [host all all all trust, host replication all all trust]
      parameters: {unix_socket_directories: ""}
prepare:
  - - sh
    - -c
    - server=$(printf '%s\n' /usr/lib/postgresql/$1/bin/postgres | sort -V | tail -n 1) && ln -s "${server%/*}" "$2"
    - sh
    - "{{ version if version and '.' not in version else '*' }}"
    - /var/lib/ordeal/patroni/bin
  - [chown, -R, postgres, /var/lib/ordeal/patroni]

roles:
  etcd:
    on: not etcd_nodes or node.id <= etcd_nodes
    clients: false
    daemon:
      argv:
        - etcd
        - --name={{ node.name }}
        - --data-dir=/var/lib/ordeal/patroni/etcd
        - --listen-client-urls=http://{{ node.address }}:2379
        - --advertise-client-urls=http://{{ node.address }}:2379
        - --listen-peer-urls=http://{{ node.peer_address }}:2380
        - --initial-advertise-peer-urls=http://{{ node.peer_address }}:2380
        - >-
          --initial-cluster={% for n in roles.etcd %}{{ n.name }}=http://{{ n.peer_address }}:2380{{
          "" if loop.last else "," }}{% endfor %}
        - --heartbeat-interval=50
        - --election-timeout=500
        - --logger=zap
        - --log-outputs=stderr
      log: /var/log/ordeal-patroni-etcd.log
    ready:
      http: {path: /health, address: "http://{{ node.address }}:2379"}
      answer: status == 200
      within: 60s
  patroni:
    on: node.id > etcd_nodes
    daemon:                     # PostgreSQL refuses to run as root
      argv: [setpriv, --reuid=postgres, --regid=postgres, --clear-groups,
             "{{ sources.patroni ~ '/bin/' if sources.patroni else '' }}patroni",
             /var/lib/ordeal/patroni/patroni.yaml]
      env: {PYTHONPATH: "{{ sources.patroni ~ '/lib' if sources.patroni else '' }}"}
      log: /var/log/ordeal-patroni.log

version:
  http: {path: /patroni, address: "http://{{ node.address }}:8008"}
  answer: >-
    json.patroni.version ~ " with PostgreSQL " ~ (json.server_version // 10000) ~ "." ~ (json.server_version % 10000)

ready:
  http: {path: /health, address: "http://{{ node.address }}:8008"}
  answer: status == 200
  within: 120s
leader:
  http: {path: /cluster, address: "http://{{ node.address }}:8008"}
  answer: json.members | selectattr('role', 'eq', 'leader') | map(attribute='name') | first

# A commit is in the WAL before it is visible, so the position has the query's snapshot besides the timeline and the
# place in the WAL. A standby's snapshot does not list open transactions. If there are any below its upper bound, the
# position has the node's name instead, and equals no other.
state:
  command:
    - psql
    - -XAt
    - --set=ON_ERROR_STOP=1
    - --host={{ node.address }}
    - --port={{ port }}
    - --dbname=user=postgres dbname=postgres replication=database
    - --command=IDENTIFY_SYSTEM
    - >-
      --command=select
      (select case when txid_snapshot_xmin(s) = txid_snapshot_xmax(s) then txid_snapshot_xmax(s)::text
      else 'open transactions on {{ node.name }}' end from txid_current_snapshot() s)
      || chr(10) || md5(coalesce(string_agg(md5(line), '' order by line), ''))
      from ({% for n in range(8) %}select 'lists{{ n }}' || t::text from lists{{ n }} t union all {% endfor %}
      select 'registers' || t::text from registers t union all select 'accounts' || t::text from accounts t) data (line)
    - --command=IDENTIFY_SYSTEM
  answer: >-
    [((text | split('|') | list)[1:3] + [(text | lines)[1]]) | join(' '), (text | lines)[2]]
    if status == 0 and (text | lines)[0] == (text | lines)[3] else none

members:
  view:                         # of etcd, which has the quorum; Patroni forgets a node that is down
    http: {method: POST, address: "http://{{ node.address }}:2379", path: /v3/cluster/member/list, body: "{}"}
    voters: json.members | map(attribute="name")
  transfer:                     # with `synchronous`, only to the synchronous standby
    method: POST
    address: "http://{{ node.address }}:8008"
    path: /switchover
    body: '{"leader":"{{ node.name }}","candidate":"{{ target.name }}"}'
  within: 60s

once:
  settle:
    - [psql, -h, "{{ leader.address }}", -p, "{{ port }}", -U, postgres, -c,
       "{% for n in range(8) %}create table lists{{ n }} (key text primary key, items int[] not null, alias text);
        create index on lists{{ n }} (alias); {% endfor %}
        create table registers (key text primary key, value int);
        create table accounts (key text primary key, balance int not null)"]

chores:
  checkpoint: [[psql, -h, "{{ node.address }}", -p, "{{ port }}", -U, postgres, -c, checkpoint]]

# Without a watchdog, a primary that was frozen can acknowledge commits that are lost. PostgreSQL runs
# without fsync here.
promises: {nodes: [3], level: serializable, workloads: [append], except: [pause, disk, power-cut]}

client:
  exec:
    argv: [python3, ./postgresql-client.py, "{{ port }}", serializable]
    shared: true
    python: [psycopg2-binary==2.9.11]
  timeout: 2s

operations:
  read: {harmless: true}
  write: {}
  cas: {}
  txn: {}
  transfer: {}
