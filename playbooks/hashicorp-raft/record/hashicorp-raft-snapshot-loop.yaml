name: hashicorp-raft-snapshot-loop
about: >-
  The leader appends hundreds of entries that it cannot commit, and is
  replaced. Its successor's snapshots all end inside that tail, so it installs them again and again, and never gets
  the entries after them. Control: `--set hang=1s`.

parameters: {hang: 60s}

system: {use: hashicorp-raft, with: {snapshot_entries: 40}}
nodes: 3
time: {before: 3s, during: 1s, after: 5s}
workloads:
  # A write waits for 2 s, so this rate needs more than 20 clients. All later writes must be fewer than the tail.
  - {kind: set, clients: 48, rate: 10/s, check: set-acknowledged, mix: {add: 50, read: 1}}
faults:
  # Heartbeats need no disk, so the leader keeps its lease, and its tail grows by ten entries a second.
  - {disk: {on: [the-follower, the-rest], stall-fsync: 120s}, from: recovery, for: "${hang}"}
  # The others take a snapshot, and drop the log up to ten entries before it.
  - {partition: {shape: groups, groups: [[the-leader], [the-follower, the-rest]]}, from: before-heal, until: {writes: 70}, for: 25s}
