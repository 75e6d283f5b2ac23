name: zookeeper
about: >-
  ZooKeeper, by default from Debian's package `zookeeper`. Writes are linearizable. Each server answers reads from
  its own state, which can be stale. With `reads: sync`, clients call `sync()` before each read.

parameters:
  reads: sync                   # `local`: without sync(); `quorum`: with a write before each read
  version: ""                   # 3.6 or later, such as 3.9.4; from 3.10 on, it needs Java 17
  server: null                  # your own instead: a program, an archive, a folder or a URL
  sha256: null                  # its checksum
  sync_from_disk: true          # false: a follower that is far behind gets a snapshot, not the log on disk
  snap_count: 100000            # about this many transactions between two snapshots
  client_port: 2181
  peer_port: 2888
  election_port: 3888
  admin_port: 8080
  tick_ms: 500                  # servers disconnect after four ticks without a message

install:
  sources:
    zookeeper:
      - {when: server, path: "{{ server }}", sha256: "{{ sha256 or '' }}"}
      # The server needs the other libraries, but its project file leaves them to the user.
      - when: version and (version | split('.'))[1] | int >= 10
        maven: >-
          org.apache.zookeeper:zookeeper:{{ version }} io.dropwizard.metrics:metrics-core:4.1.12.1
          org.xerial.snappy:snappy-java:1.1.10.5 commons-cli:commons-cli:1.5.0
          org.eclipse.jetty.ee10:jetty-ee10-servlet:12.1.12 com.fasterxml.jackson.core:jackson-databind:2.22.3
          org.slf4j:slf4j-api:2.0.13 org.slf4j:slf4j-simple:2.0.13
      - when: version
        maven: >-
          org.apache.zookeeper:zookeeper:{{ version }} io.dropwizard.metrics:metrics-core:4.1.12.1
          org.xerial.snappy:snappy-java:1.1.10.5 commons-cli:commons-cli:1.5.0
          org.eclipse.jetty:jetty-servlet:9.4.56.v20240826 com.fasterxml.jackson.core:jackson-databind:2.15.2
          org.slf4j:slf4j-api:1.7.36 org.slf4j:slf4j-simple:1.7.36
      - {packages: {zookeeper: /usr/share/java/zookeeper.jar}}
    java:
      - when: (server or version) and (machine.debian or machine.java >= 8)
        packages: {default-jre-headless: java}
      - {when: server or version, conda: openjdk==17.0.18}

data: [/var/lib/ordeal/zookeeper]
files:
  /var/lib/ordeal/zookeeper-cli.sh: |
    {% if sources.zookeeper %}exec {{ sources.java ~ '/bin/' if sources.java else '' }}java \
      -cp '{{ sources.zookeeper }}/lib/*' org.apache.zookeeper.ZooKeeperMain "$@"
    {% else %}exec /usr/share/zookeeper/bin/zkCli.sh "$@"{% endif %}
  /var/lib/ordeal/zookeeper-logback.xml: |
    <configuration>
      <appender name="out" class="ch.qos.logback.core.ConsoleAppender">
        <encoder><pattern>%d{ISO8601} [%thread] %level %logger - %msg%n</pattern></encoder>
      </appender>
      <root level="INFO"><appender-ref ref="out"/></root>
    </configuration>
  /var/lib/ordeal/zookeeper/myid: "{{ node.id }}"
  /var/lib/ordeal/zookeeper/zoo.cfg: |
    dataDir=/var/lib/ordeal/zookeeper
    tickTime={{ tick_ms }}
    initLimit=20
    syncLimit=4
    snapCount={{ snap_count }}
    reconfigEnabled=true
    standaloneEnabled=false
    skipACL=yes
    {% if not sync_from_disk %}snapshotSizeFactor=-1{% endif %}
    admin.enableServer=true
    admin.serverAddress={{ node.address }}
    admin.serverPort={{ admin_port }}
    {% for n in nodes if not n.joins or n.id == node.id -%}
    server.{{ n.id }}={{ n.peer_address }}:{{ peer_port }}:{{ election_port }};{{ n.address }}:{{ client_port }}
    {% endfor %}

daemon:
  argv:
    - "{{ sources.java ~ '/bin/' if sources.java else '' }}java"
    - -Xmx256m
    - -XX:+UseSerialGC          # this and the next option let it start faster
    - -XX:TieredStopAtLevel=1
    - -Dlogback.configurationFile=/var/lib/ordeal/zookeeper-logback.xml
    - -cp
    - >-
      {{ sources.zookeeper ~ "/lib/*" if sources.zookeeper else
      "/usr/share/java/zookeeper.jar:/usr/share/java/servlet-api.jar:/usr/share/java/slf4j-simple.jar" }}
    - org.apache.zookeeper.server.quorum.QuorumPeerMain
    - /var/lib/ordeal/zookeeper/zoo.cfg
  log: /var/log/ordeal-zookeeper.log

messages: {ports: ["{{ peer_port }}", "{{ election_port }}"]}

version:
  http: {address: "http://{{ node.address }}:{{ admin_port }}", path: /commands/srvr}
  answer: json.version | split(",") | first

ready:
  http: {address: "http://{{ node.address }}:{{ admin_port }}", path: /commands/srvr}
  answer: status == 200 and json.error is none
  within: 90s

leader:
  http: {address: "http://{{ node.address }}:{{ admin_port }}", path: /commands/leader}
  answer: json.leader_ip

# The number of znodes. Its digests of their contents are only published every 128 transactions.
state:
  http: {address: "http://{{ node.address }}:{{ admin_port }}", path: /commands/srvr}
  answer: "[json.server_stats.last_processed_zxid, json.node_count]"

gauges:
  http: {address: "http://{{ node.address }}:{{ admin_port }}", path: /commands/srvr}
  answers:
    zxid: json.server_stats.last_processed_zxid

members:
  view:
    http: {address: "http://{{ node.address }}:{{ admin_port }}", path: /commands/voting_view}
    voters: json.current_config | list
  add:
    - sh
    - /var/lib/ordeal/zookeeper-cli.sh
    - -server
    - "{{ node.address }}:{{ client_port }}"
    - reconfig
    - -add
    - server.{{ target.id }}={{ target.peer_address }}:{{ peer_port }}:{{ election_port }};{{ target.address }}:{{ client_port }}
  remove:
    [sh, /var/lib/ordeal/zookeeper-cli.sh, -server, "{{ node.address }}:{{ client_port }}",
     reconfig, -remove, "{{ target.id }}"]
  again: "true"                 # a change is refused until the new server has connected
  within: 60s

# Known failures, after which a server cannot start:
# - 3.10.0: a kill leaves a new log file unsynced, and a later power cut empties it: https://github.com/apache/zookeeper/pull/982
# - 3.9.7: a failed fsync leaves a gap in its log: https://github.com/apache/zookeeper/pull/2268
# - 3.10.0: a crash between a snapshot and its epoch: https://github.com/apache/zookeeper/pull/1109
promises:
  with: {reads: quorum}
  nodes: [3, 5]
  workloads: [register, set, watch]
  checks: {watch: watch-latest}
  settings: {snap_count: {from: 20, to: 5000}, sync_from_disk: [true, false], tick_ms: [250, 500, 1000]}
  situations: {log-truncated: Truncating log to get in sync, snapshot-sent: Sending snapshot last zxid}
  sweep: {nodes: 1, with: {snap_count: 200}}

client:
  exec:
    argv:
      - python3
      - ./zookeeper-client.py
      - "{{ client_port }}"
      - "{{ reads }}"
    shared: true
    python: [kazoo==2.10.0]
  timeout: 2s

operations:
  read: {harmless: true}
  write: {}
  cas: {}
  add: {}
  set.remove: {}                # registers are not deleted: that resets the version which `cas` compares
  watch.delete: {}
  watch.watch: {harmless: true}
