name: canary-kafka-changed-replica
about: >-
  The time of the first record changes in one broker's file. No client looks at that time, so only the comparison of
  the replicas shows it. The run must be invalid.

system: {use: kafka}
nodes: 4
time: {before: 8s, during: 2s, after: 1s}
workloads:
  - {kind: log, clients: 3, keys: 1, rate: 30/s, mix: {send: 10, poll: 1}}
faults:
  - command:
      name: stray-write
      on: n4
      install:
        - sh
        - -ec
        - |
          printf XX | dd of=/var/lib/ordeal/kafka/log-0/00000000000000000000.log bs=1 seek=33 conv=notrunc
          touch /run/stray-write
      verify: [test, -e, /run/stray-write]
      heal: [rm, -f, /run/stray-write]
    at: 0s
    for: 500ms
