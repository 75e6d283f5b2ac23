# The playbooks of `ordeal hunt --system --scenario`. Most repeat the trigger of a published bug. What a system
# does not support is left out.

time: {before: 1s, during: 16s, after: 4s}

# One playbook each. `on` is the smallest cluster, the largest, or the largest if it has replicas. Sizes beyond the
# first with three nodes or more do not count. In a system without a leader, a random node takes the leader's place.
scenarios:
  - name: power-cuts-at-syncs
    on: smallest
    faults:
      - {power-cut: {on: there}, after: {fsync: "*"}, at: [0s, 2s, 4s], for: 200ms}
      # A slow sync leaves time for an answer that does not wait for it.
      - {disk: {stall-fsync: 100ms, on: all}, at: 6s, for: 10s}
      - {power-cut: {on: all}, at: [7s, 11s, 15s], for: 200ms}
  - name: stalled-disks
    on: replicas
    faults:
      - {disk: {stall-fsync: 6s, on: leader}, at: [0s, 9s], for: 6s}
      # A leader that waits for its disk may not notice that it is cut off.
      - {partition: leader, at: 9s, for: 6s}
  - name: crashes
    on: largest
    faults:
      - {kill: all, every: 4s ± 1s, for: 200ms}
      - {kill: leader, every: 8s ± 3s, for: 1s}
  # While a node is away, the others restart. They then have no old entries in memory, and send it a snapshot.
  - name: lagging-nodes
    on: replicas
    workloads:
      # A compaction would end the watches on that node.
      - {kind: watch, clients: 7n, readers: 6n, keys: 4, rate: 160/s, mix: {write: 20, watch: 1}}
    faults:
      - {partition: {shape: groups, groups: [[n3], [n1, n2]]}, at: 1s, for: 6s}
      - {kill: [n1, n2], at: 4500ms, for: 200ms}
      - {disk: {stall-fsync: 700ms, on: n3}, at: 6s, for: 6s}
  - name: long-pauses
    on: replicas
    faults:
      - {pause: leader, every: 7s ± 1s, for: 5s}
  - name: slow-links
    on: replicas
    faults:
      - {delay: {on: all, by: 40ms}, at: 0s, for: 16s}
      - {message: {do: hold, from: leader}, every: 3500ms ± 500ms, for: 1500ms}
  - name: kills-at-snapshots
    on: replicas
    faults:
      - {kill: n3, at: 0s, for: 6s}
      - {kill: [n1, n2], at: 3s, for: 200ms}
      - {disk: {stall-fsync: 700ms, on: n3}, at: 5s, for: 7s}
      - {kill: there, after: {log: "(?i)(apply|install)ing [a-z ]*snapshot"}, watch: n3, at: 5500ms, for: 7s}
  - name: partitions
    on: replicas
    faults:
      - {partition: leader, every: 9s ± 2s, for: 5s}
      - {partition: random, every: 9s ± 3s, for: 2s}
      - {kill: there, after: {log: "[Ss]napshot"}, every: 8s, for: 500ms}
  - name: power-cuts
    on: largest
    faults:
      - {power-cut: {on: all}, every: 6s ± 2s, for: 500ms}
      - {stop: one, every: 8s ± 3s, for: 1s}
  - name: members
    on: replicas
    faults:
      - {membership: transfer, at: 1s}
      - {membership: remove, at: 4s}
      - {membership: add, at: 9s}
  - name: clocks-and-clients
    on: largest
    faults:
      - {clock: {on: one, by: 1min}, every: 8s ± 2s, for: 3s}
      - {client: {do: lose-answers, share: 20%}, every: 8s ± 2s, for: 2s}
      - {client: {do: delay, by: 3s}, every: 8s ± 2s, for: 2s}
  - name: no-faults
    on: smallest
    faults: []
