name: kafka
about: >-
  Kafka 4 with KRaft. The first nodes are controllers, and the others are brokers, which replicate one
  topic. `leader` is the leader of one of its partitions.

parameters:
  version: 4.1.1
  controllers: 1                # the number of nodes with this role
  partitions: 1
  segment_ms: 604800000         # the time after which a partition begins a new file
  acks: all                     # with 1, only the leader has a record when it is acknowledged
  transactions: false           # each record is sent in a transaction, and every fifth is aborted
  isolation: read_committed     # `read_uncommitted` shows aborted records
  port: 9092
  peer_port: 9093

install:
  sources:
    kafka:
      - maven: org.apache.kafka:kafka_2.13:{{ version }} org.slf4j:slf4j-simple:1.7.36
    java:
      - {when: "machine.debian or machine.java >= 17", packages: {default-jre-headless: java}}
      - {conda: openjdk==17.0.18}
    confluent-kafka: [{pypi: confluent-kafka==2.16.2, packages: {python3: /usr/bin/python3}}]
  upload:
    - {from: ./kafka-admin.py, to: /var/lib/ordeal/bin/kafka-admin.py, mode: "644"}

data: [/var/lib/ordeal/kafka]
files:
  /var/lib/ordeal/kafka-admin.sh: |
    PYTHONPATH={{ sources['confluent-kafka'] }}/lib exec /usr/bin/python3 -S /var/lib/ordeal/bin/kafka-admin.py \
      '{{ node.address }}:{{ port }}' "$@"
  # The options after the first let it start faster.
  /var/lib/ordeal/kafka-java.sh: |
    exec {{ sources.java ~ '/bin/' if sources.java else '' }}java -Xmx384m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 \
      -cp '{{ sources.kafka }}/lib/*' "$@"
  /var/lib/ordeal/kafka.properties: |
    node.id={{ node.id }}
    process.roles={{ node.roles | join(",") }}
    log.dirs=/var/lib/ordeal/kafka
    controller.quorum.voters={% for n in roles.controller %}{{ n.id }}@{{ n.peer_address }}:{{ peer_port }}{{ "" if loop.last else "," }}{% endfor %}
    controller.listener.names=CONTROLLER
    listener.security.protocol.map=CONTROLLER:PLAINTEXT,CLIENTS:PLAINTEXT,BROKERS:PLAINTEXT
    {% if "broker" in node.roles -%}
    listeners=CLIENTS://{{ node.address }}:{{ port }},BROKERS://{{ node.peer_address }}:{{ peer_port }}
    inter.broker.listener.name=BROKERS
    {% else -%}
    listeners=CONTROLLER://{{ node.peer_address }}:{{ peer_port }}
    {% endif -%}
    {% set replicas = [roles.broker | length, 3] | min -%}
    default.replication.factor={{ replicas }}
    min.insync.replicas={{ replicas // 2 + 1 }}
    offsets.topic.replication.factor={{ replicas }}
    offsets.topic.num.partitions=1
    transaction.state.log.replication.factor={{ replicas }}
    transaction.state.log.min.isr={{ replicas // 2 + 1 }}
    transaction.state.log.num.partitions=1
    transaction.abort.timed.out.transaction.cleanup.interval.ms=1000
    num.partitions={{ partitions }}
    log.roll.ms={{ segment_ms }}
    auto.create.topics.enable=false
    log.cleaner.dedupe.buffer.size=2097152
    # Failures are noticed after 3 s instead of 9 s and 30 s.
    broker.heartbeat.interval.ms=500
    broker.session.timeout.ms=3000
    replica.lag.time.max.ms=3000

prepare:
  - [sh, /var/lib/ordeal/kafka-java.sh, kafka.tools.StorageTool, format, --cluster-id, b3JkZWFsLWNsdXN0ZXItMQ,
     --config, /var/lib/ordeal/kafka.properties]

roles:
  controller:
    on: node.id <= controllers
    clients: false
    daemon:
      argv: [sh, /var/lib/ordeal/kafka-java.sh, kafka.Kafka, /var/lib/ordeal/kafka.properties]
      log: /var/log/ordeal-kafka-controller.log
  broker:
    on: node.id > controllers
    daemon:
      argv: [sh, /var/lib/ordeal/kafka-java.sh, kafka.Kafka, /var/lib/ordeal/kafka.properties]
      log: /var/log/ordeal-kafka.log

messages: {ports: ["{{ peer_port }}"]}

version: {command: ["true"], answer: version}
ready: {command: [sh, /var/lib/ordeal/kafka-admin.sh, status], answer: node.id in json.brokers, within: 120s}
leader: {command: [sh, /var/lib/ordeal/kafka-admin.sh, status], answer: json.leader}

# The records in a broker's files. Replicas that end with the same offset and leader epoch must have the same bytes.
state:
  command:
    - /usr/bin/python3
    - -Sc
    - |
      import hashlib, json, pathlib, struct
      positions, digest = [], hashlib.sha256()
      for partition in sorted(pathlib.Path("/var/lib/ordeal/kafka").glob("log-[0-9]*")):
          batches = []
          for segment in sorted(partition.glob("*.log")):
              data = memoryview(segment.read_bytes())
              while len(data) >= 16:
                  offset, length, epoch = struct.unpack_from(">qii", data)
                  if not 0 < length <= len(data) - 12:
                      break
                  digest.update(data[:12 + length])
                  batches.append(f"{offset}@{epoch}")
                  data = data[12 + length:]
          positions.append(f"{partition.name}:{'-'.join(batches[:1] + batches[-1:])}")
      print(json.dumps([" ".join(positions) or "no partition on {{ node.name }}", digest.hexdigest()]))
  answer: json

once:
  init: [[sh, /var/lib/ordeal/kafka-admin.sh, create]]

# Kafka does not sync its records: it relies on replicas that do not lose power together.
promises:
  nodes: [4]
  workloads: [log]
  except: [power-cut]
  settings: {partitions: [1, 3], segment_ms: {from: 1000, to: 60000}}

client:
  exec:
    argv: [python3, ./kafka-client.py, "{{ port }}", "{{ acks }}", "{{ transactions | tojson }}", "{{ isolation }}",
           "{{ partitions }}"]
    shared: true
    python: [confluent-kafka==2.16.2]
  timeout: 5s

operations:
  send: {}
  # Not `harmless`: after an error the client starts at the beginning, which only a new process may do.
  poll: {}
