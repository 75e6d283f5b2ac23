name: etcd-late-answers
about: >-
  The messages to the leader are delayed, and it is paused while the others elect a new one. As it wakes, it gets a
  follower's repeated ReadIndex, and then an old heartbeat response with the same ID. Before 3.6.9, that response also
  confirmed the leader's own newer reads, which were stale.

system: {use: etcd, with: {election_ms: 1000}}
nodes: 3
time: {before: 1s, during: 1s, after: 1s}
workloads:
  - {kind: register, clients: 6n, readers: 4n, keys: 2, rate: 150/s, mix: {read: 2, write: 4, cas: 1}}
faults_at_once: 3
faults:
  # On slow links, a follower's read is pending at the leader most of the time.
  - &distant {delay: {on: the-leader, by: 60ms}, from: recovery, recast: true, for: 1200ms}
  - &late {message: {do: delay, by: 3500ms, from: all, to: the-leader}, from: previous, at: 500ms, for: 4700ms}
  # A follower repeats its request after 500 ms.
  - &away {pause: the-leader, from: previous, at: 700ms, for: 2600ms}
  - *distant
  - *late
  - *away
  - *distant
  - *late
  - *away
  - *distant
  - *late
  - *away
  - *distant
  - *late
  - *away
  - *distant
  - *late
  - *away
  - *distant
  - *late
  - *away
  - *distant
  - *late
  - *away
  - *distant
  - *late
  - *away
  - *distant
  - *late
  - *away
  - *distant
  - *late
  - *away
  - *distant
  - *late
  - *away
  - *distant
  - *late
  - *away
  - *distant
  - *late
  - *away
