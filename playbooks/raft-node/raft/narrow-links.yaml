name: narrow-links
about: >-
  Large values on links of 4 Mbit/s. Each takes two seconds to reach the followers, and the leader must keep its place. Then a
  follower needs a snapshot that takes longer to send than the next one takes to write, and must still advance.

system: {use: raft-node, with: {flags: [--snapshot-entries, 100, --keep-entries, 10]}}
nodes: 3
time: {before: 1s, during: 1s, after: 2s}
workloads:
  - {kind: register, clients: 3n, keys: 2, rate: 100/s}
faults:
  - {rate: {on: all, kbit: 4000}, from: recovery, for: 18s}
  - {ballast: {on: leader, bytes: 500000, rate: 0.22/s}, from: previous, for: 18s}

  - {ballast: {on: leader, bytes: 500000, rate: 4/s}, from: recovery, for: 900ms}
  - {kill: the-follower, from: recovery, recast: true, until: {writes: 150}, hurry: true, for: 15s}
  - {rate: {on: all, kbit: 4000}, from: before-heal, for: 35s}
