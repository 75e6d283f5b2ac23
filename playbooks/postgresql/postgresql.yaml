name: postgresql
about: >-
  A single PostgreSQL server, by default from the package `postgresql` of Debian or Ubuntu. Additional
  nodes run independent servers.

parameters:
  isolation: serializable       # or `repeatable read`, or `read committed`
  fsync: "on"                   # `off` is faster, and safe unless the host itself fails
  port: 5432
  version: ""                   # such as 12.3; or 15, for the one in /usr/lib/postgresql/15
  server: null                  # your own instead: an archive, a folder or a URL
  sha256: null                  # its checksum

install:
  sources:
    postgresql:
      - {when: server, path: "{{ server }}", sha256: "{{ sha256 or '' }}"}
      - {when: "version and '.' in version", conda: "postgresql=={{ version }}"}
      - {packages: {postgresql: pg_ctlcluster}}

data: [/var/lib/ordeal/postgresql]
files:
  /var/lib/ordeal/pg_hba.conf: host all all all trust
  /var/lib/ordeal/pg.sh: |
    # Runs a program of PostgreSQL, which refuses to run as root.
    {% if sources.postgresql %}bin={{ sources.postgresql }}/bin user=nobody
    {% else %}server=$(printf '%s\n' /usr/lib/postgresql/{{ version | int if version else '*' }}/bin/postgres | sort -V | tail -n 1)
    bin=${server%/*} user=postgres
    {% endif %}program=$bin/$1
    shift
    [ "${program##*/}" != initdb ] || chown $user /var/lib/ordeal/postgresql
    # A power cut during a start can leave the lock file empty, and PostgreSQL leaves its removal to the operator.
    lock=/var/lib/ordeal/postgresql/postmaster.pid
    [ "${program##*/}" != postgres ] || [ -s $lock ] || rm -f $lock
    exec setpriv --reuid=$user --regid="$(id -g $user)" --clear-groups env HOME=/ "$program" "$@"

prepare:
  - [sh, /var/lib/ordeal/pg.sh, initdb, --username=postgres, --encoding=UTF8, --locale=C,
     {when: "fsync == 'off'", args: [--no-sync]}, /var/lib/ordeal/postgresql]

daemon:
  argv:
    - sh
    - /var/lib/ordeal/pg.sh
    - postgres
    - -D
    - /var/lib/ordeal/postgresql
    - -h
    - "{{ node.address }}"
    - -p
    - "{{ port }}"
    - -k                        # no socket in the file system
    - ""
    - -c
    - hba_file=/var/lib/ordeal/pg_hba.conf
    - -c
    - "fsync={{ fsync }}"
    - -c                        # by default, each deadlock stalls its transactions for a second
    - deadlock_timeout=20ms
  log: /var/log/ordeal-postgresql.log

version:
  command: [sh, /var/lib/ordeal/pg.sh, psql, -h, "{{ node.address }}", -p, "{{ port }}", -U, postgres, -Atc, show server_version]
  answer: text

ready:
  command: [sh, /var/lib/ordeal/pg.sh, psql, -h, "{{ node.address }}", -p, "{{ port }}", -U, postgres, -Atc, select 1]
  answer: text | trim == '1'

settle:
  - [sh, /var/lib/ordeal/pg.sh, psql, -h, "{{ node.address }}", -p, "{{ port }}", -U, postgres, -c,
     "{% for n in range(8) %}create table lists{{ n }} (key text primary key, items int[] not null, alias text);
      create index on lists{{ n }} (alias); {% endfor %}
      create table registers (key text primary key, value int);
      create table accounts (key text primary key, balance int not null)"]

chores:
  checkpoint: [[sh, /var/lib/ordeal/pg.sh, psql, -h, "{{ node.address }}", -p, "{{ port }}", -U, postgres, -c, checkpoint]]
  vacuum: [[sh, /var/lib/ordeal/pg.sh, psql, -h, "{{ node.address }}", -p, "{{ port }}", -U, postgres, -c, "vacuum freeze registers, accounts, lists0"]]
  rewrite-table: [[sh, /var/lib/ordeal/pg.sh, psql, -h, "{{ node.address }}", -p, "{{ port }}", -U, postgres, -c, vacuum full registers]]

promises: {nodes: [1], fails_over: false, level: serializable, workloads: [append, register, bank]}

client:
  exec:
    argv:
      - python3
      - ./postgresql-client.py
      - "{{ port }}"
      - "{{ isolation }}"
    shared: true
    python: [psycopg2-binary==2.9.11]
  timeout: 2s

operations:
  read: {harmless: true}
  write: {}
  cas: {}
  register.delete: {}
  txn: {}
  transfer: {}
  predicates.scan: {harmless: true}
  predicates.update: {}
  predicates.scan-update: {}
