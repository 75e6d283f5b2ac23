name: pgaf
about: >-
  PostgreSQL with pg_auto_failover, from the packages of Debian 12. The first node is the monitor, and the others are a
  primary and its standbys. Clients have a connection string with all of these, and find the primary by themselves.

parameters:
  synchronous: true             # a commit waits for a standby
  port: 5432

install:
  packages:
    pg-auto-failover-cli: pg_autoctl
    postgresql-15-auto-failover: /usr/lib/postgresql/15/lib/pgautofailover.so

data: [/var/lib/ordeal/pgaf]
run_as:
  user: postgres
  env:
    HOME: /var/lib/ordeal/pgaf  # pg_autoctl keeps its own state there
    PGDATA: /var/lib/ordeal/pgaf/data
    PGHOST: /run/postgresql
    PGPORT: "{{ port }}"
    PATH: "/usr/lib/postgresql/15/bin:/usr/bin:/bin"
prepare:
  - [install, -d, -o, postgres, /run/postgresql]

roles:
  monitor:
    on: node.id == 1
    clients: false
    daemon:
      argv: [pg_autoctl, create, monitor, --hostname, "{{ node.peer_address }}", --auth, trust, --no-ssl, --run]
      log: /var/log/ordeal-pgaf-monitor.log
      other_logs: [/var/lib/ordeal/pgaf/data/log/*.log]
      supervised: true
    init:                       # by default, a failover takes a minute
      - - psql
        - --set=ON_ERROR_STOP=1
        - --dbname=pg_auto_failover
        - --command=select count(*) from pgautofailover.node
        - --command=alter system set pgautofailover.node_considered_unhealthy_timeout = '4s'
        - --command=alter system set pgautofailover.health_check_period = '1s'
        - --command=alter system set pgautofailover.health_check_timeout = '1s'
        - --command=alter system set pgautofailover.health_check_retry_delay = '500ms'
        - --command=alter system set pgautofailover.startup_grace_period = '2s'
        - --command=select pg_reload_conf()
    ready:
      command: [psql, --dbname=pg_auto_failover, --command=select count(*) from pgautofailover.node]
      answer: status == 0
      within: 90s
  data:
    on: node.id > 1
    daemon:
      argv:
        - pg_autoctl
        - create
        - postgres
        - --name={{ node.name }}
        - --hostname={{ node.peer_address }}
        - --auth=trust
        - --no-ssl
        - --pg-hba-lan
        - --dbname=test
        - --monitor=postgres://autoctl_node@{{ roles.monitor[0].peer_address }}:{{ port }}/pg_auto_failover
        - --run
      log: /var/log/ordeal-pgaf.log
      other_logs: [/var/lib/ordeal/pgaf/data/log/*.log]
      supervised: true          # its service file has `Restart=always`
    init:                       # otherwise a standby's first copy waits minutes for a checkpoint
      - - psql
        - --set=ON_ERROR_STOP=1
        - --dbname=host={{ roles.data | map(attribute='address') | join(',') }} dbname=test target_session_attrs=read-write
        - --command=alter system set checkpoint_completion_target = 0
        - --command=select pg_reload_conf()
        - --command=checkpoint

ready:
  command: [pg_autoctl, show, state, --local, --json]
  answer: status == 0 and json.current_group_state in ['primary', 'secondary']
  within: 90s
version:
  command: [pg_autoctl, version, --json]
  answer: json.pg_autoctl
leader:
  command: [psql, -XAt, --dbname=test, --command=select pg_is_in_recovery()]
  answer: node.name if text | trim == 'f'

once:
  settle:
    - - psql
      - --host={{ leader.address }}
      - --dbname=test
      - --command=create table sets (key text, element bigint, primary key (key, element))
      - --command=create table registers (key text primary key, value bigint)

# Known: after all nodes have crashed, the monitor can promote the standby, and at once let the old primary go on without it. The writes
# that this one then acknowledges are lost.
promises:
  nodes: [3]
  workloads: [set]              # a primary that is cut off still answers reads
  checks: {set: set-acknowledged}
  available_within: 60s

client:
  exec:
    argv:
      - python3
      - ./pgaf-client.py
      - "{{ roles.data | map(attribute='address') | join(',') }}"
      - "{{ port }}"
      - "{{ 'on' if synchronous else 'local' }}"
    shared: true
    python: [psycopg2-binary==2.9.11]
  timeout: 5s

operations:
  set.add: {}
  set.read: {harmless: true}
  register.read: {harmless: true}
  register.write: {}
