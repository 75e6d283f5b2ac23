name: galera
about: >-
  A MariaDB Galera cluster from Debian's packages `mariadb-server` and `galera-4`. Clients can write to every node. The parameters have the defaults of
  MariaDB 10.11.

parameters:
  snapshot_isolation: "OFF"     # `ON`: a conflict between two transactions on one node aborts one
  sync_wait: 0                  # 15: a transaction first waits for those that other nodes committed
  flush_log: 1                  # 0: the log is synced once a second, not at each commit
  port: 3306
  # Nodes notice after 2 s instead of 5 s that another one is gone.
  provider_options: evs.keepalive_period=PT0.5S; evs.suspect_timeout=PT2S

install:
  packages:
    mariadb-server: mariadbd
    galera-4: /usr/lib/galera/libgalera_smm.so
    rsync: rsync
  upload:
    - {from: ./galera.sh, to: /var/lib/ordeal/bin/galera.sh, mode: "755"}

data: [/var/lib/ordeal/galera]
files:
  /var/lib/ordeal/galera.cnf: |
    [mysqld]
    # State transfer with rsync does not work as root.
    user = mysql
    datadir = /var/lib/ordeal/galera
    socket = /var/lib/ordeal/galera/mysql.sock
    pid-file = /var/lib/ordeal/galera/mysql.pid
    bind-address = {{ node.address }}
    port = {{ port }}
    skip-grant-tables
    skip-name-resolve
    innodb-log-file-size = 16M
    innodb-buffer-pool-size = 64M
    innodb-autoinc-lock-mode = 2
    innodb-snapshot-isolation = {{ snapshot_isolation }}
    innodb-flush-log-at-trx-commit = {{ flush_log }}
    binlog-format = ROW
    wsrep-on = ON
    wsrep-provider = /usr/lib/galera/libgalera_smm.so
    wsrep-cluster-address = gcomm://{{ members | map(attribute="peer_address") | map("bracketed") | join(",") }}
    wsrep-node-address = {{ node.peer_address | bracketed }}
    wsrep-sst-method = rsync
    wsrep-sync-wait = {{ sync_wait }}
    wsrep-provider-options = "{{ 'gmcast.listen_addr=tcp://[::]:4567; ' if ':' in node.peer_address }}{{ provider_options }}"

prepare:
  - [mariadb-install-db, --defaults-file=/var/lib/ordeal/galera.cnf, --wsrep-on=OFF, --skip-test-db]

daemon:
  argv:
    - /var/lib/ordeal/bin/galera.sh
    - /var/lib/ordeal/galera
    - "{{ (['none'] + members | selectattr('id', 'lt', node.id) | map(attribute='address') | list) | last }}"
    - "{{ port }}"
    - --defaults-file=/var/lib/ordeal/galera.cnf
  log: /var/log/ordeal-galera.log

version:
  command: [mariadb, --no-defaults, "--host={{ node.address }}", "--port={{ port }}", --skip-column-names,
            "--execute=select concat(version(), ' with Galera ', variable_value)
             from information_schema.global_status where variable_name = 'wsrep_provider_version'"]
  answer: text

ready:
  command:
    - mariadb
    - --no-defaults
    - --host={{ node.address }}
    - --port={{ port }}
    - --skip-column-names
    - --execute=show status like 'wsrep_local_state_comment'
  answer: "'Synced' in text"
  within: 90s

# The lock pauses replication and waits for commits in progress, so that the rows belong to the position. It ends with
# the connection.
state:
  command:
    - mariadb
    - --no-defaults
    - --host={{ node.address }}
    - --port={{ port }}
    - --skip-column-names
    - >-
      --execute=set wsrep_sync_wait = 0, lock_wait_timeout = 2;
      flush tables with read lock;
      select json_array(
      (select group_concat(variable_value order by variable_name separator ':') from information_schema.global_status
      where variable_name in ('wsrep_cluster_state_uuid', 'wsrep_last_committed')),
      json_array((select sum(crc32(json_array(id, items))) from ordeal.lists),
      (select sum(crc32(json_array(id, value))) from ordeal.registers),
      (select sum(crc32(json_array(id, balance))) from ordeal.accounts)))
  answer: json

once:
  settle:
    - - mariadb
      - --no-defaults
      - --host={{ node.address }}
      - --port={{ port }}
      - >-
        --execute=create database ordeal;
        create table ordeal.lists (id varchar(40) primary key, items text not null);
        create table ordeal.registers (id varchar(40) primary key, value int);
        create table ordeal.accounts (id varchar(40) primary key, balance int not null)

chores:
  flush: [[mariadb, --no-defaults, "--host={{ node.address }}", "--port={{ port }}", "--execute=flush tables; flush logs"]]

# A known failure of 26.4.23: a joining server aborts, by design, after a pause during its state transfer.
#
# It restarts by itself only if it was complete when all nodes went down. An error of the disk takes a node down too.
promises:
  with: {snapshot_isolation: "ON", sync_wait: 15}
  nodes: [3]
  level: read-committed
  workloads: [append, register]
  except: [kill, power-cut, disk]

client:
  exec:
    argv:
      - python3
      - ./galera-client.py
      - "{{ port }}"
    shared: true
    python: [PyMySQL==1.1.1]
  timeout: 2s

operations:
  read: {harmless: true}
  write: {}
  txn: {}
  transfer: {}
