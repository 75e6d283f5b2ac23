# The scenes of every replicated system. `promises.scenes` in a system file has the same form.
#
# The first entry of a way begins when the system has recovered, and each other one follows the previous, unless it
# has `from`. A fault with `until` must end by that condition; `for` is only its limit.

catch-up:
  keeps_majority: true
  parts: [the-follower, the-leader]
  ways:
    - - {partition: &follower {shape: groups, groups: [[the-follower], [the-leader, the-rest]]}, until: {writes: 10}, for: 15s, steps: heal}

snapshot:
  parts: [the-follower, the-leader]
  worth: 4
  shows: snapshot-installed
  needs: &snapshots >-
    a parameter in `promises.settings` that makes it take a snapshot and drop its log within 100 writes, or its
    log line as `snapshot-installed` in `promises.situations`
  ways:
    - - &lag {partition: *follower, from: recovery, until: {writes: 120}, hurry: true, for: 30s, steps: heal}
    # After a restart, the others have forgotten the entries that they only kept in memory. They also restart at the
    # beginning, or the follower would get these entries from the buffers of its old connections.
    - - *lag
      - &forget {kill: &others [the-leader, the-rest], from: before-heal, for: 50ms}
      - &reset {kill: *others, for: 50ms}
    - [{partition: *follower, until: {writes: 1100}, hurry: true, for: 60s, steps: heal}, *forget]

snapshot-twice:
  parts: [the-follower]
  shows: snapshot-installed
  needs: *snapshots
  ways:
    - [&first {partition: *follower, until: {writes: 120}, hurry: true, for: 30s}, *lag]
    - [*first, *forget, *reset, *lag, *forget, *reset]

# It learns of a change of members only from the snapshot.
snapshot-with-change:
  parts: [the-follower]
  shows: snapshot-installed
  needs: *snapshots
  ways:
    - [*lag, &change {membership: {do: demote, on: the-follower}}]
    - [*lag, *forget, *reset, *change]

# It lacks entries, and is the only node that can ask for votes.
stale-candidate:
  parts: [the-follower]
  ways:
    - - {kill: the-follower, until: {writes: 10}, for: 15s, steps: heal}
      - {kill: the-leader, from: before-heal, for: 2s}
      - {pause: the-rest, from: before-heal, for: 800ms}

# One follower lacks much and the other a little, and the leader needs the first to begin a new term.
uneven-lag:
  parts: [the-follower, the-leader]
  ways:
    - - {kill: the-follower, until: {writes: 40}, hurry: true, for: 15s, steps: heal}
      - {kill: the-rest, from: before-heal, for: 3s}
      - {kill: the-leader, at: 200ms, for: 50ms}

# The old leader catches up, leads again, and then serves a follower that has been away for longer.
lagging-leader:
  voters: 5
  parts: [the-follower]
  ways:
    - - {partition: *follower, for: 9s, steps: heal}
      - &short {partition: &half {shape: groups, groups: [[the-leader], [the-rest]]}, at: 300ms, for: 4s}
      - {membership: {do: transfer, on: the-leader}, at: 6s}
    - [{partition: *follower, for: 16s, steps: heal}, *short, {kill: leader, at: 10s, for: 7s}]

# The leader reaches only the follower, without which the others have no majority.
partial-partition:
  voters: 5
  keeps_majority: true
  parts: [the-follower]
  needs: a leader that steps down when it lacks a majority
  ways:
    - - {kill: the-third, until: {writes: 200}, for: 15s}
      - {partition: *half, until: new-leader, for: 15s, steps: start}

# Only the leader and the follower have the latest entries. The follower loses them while the leader is down.
emptied-disk:
  parts: [the-follower]
  ways:
    - - &stale {kill: the-rest, until: {writes: 20}, for: 15s, steps: heal}
      - &down {kill: the-leader, from: before-heal, for: 3s}
      - &wipe {damage: {on: the-follower, how: wipe}, from: before-heal, for: 50ms}
      - {membership: {do: readmit, on: the-follower}, from: recovery}
    - [*stale, *down, *wipe]

# Every write needs both the leader and the follower.
bare-majority:
  parts: [the-leader, the-follower]
  ways:
    - - {partition: &rest {shape: groups, groups: [[the-rest], [the-leader, the-follower]]}, until: {writes: 40}, hurry: true, for: 15s, steps: start}

# Its clients go on writing to the old leader, so it returns with entries that are not committed.
deposed-by-partition:
  keeps_majority: true
  parts: [the-leader]
  worth: 2
  needs: &election an election within 15 s
  ways:
    - - &depose {partition: &leader {shape: groups, groups: [[the-leader], [the-follower, the-rest]]}, until: new-leader, for: 15s, steps: heal}

# It returns to a third leader, which has never seen its entries.
deposed-twice:
  parts: [the-leader]
  needs: *election
  ways:
    - - {partition: *leader, until: {writes: 20}, for: 15s, steps: heal}
      - {kill: [the-follower, the-rest], from: before-heal, for: 50ms}

deposed-by-pause:
  keeps_majority: true
  parts: [the-leader]
  needs: *election
  ways:
    - - {pause: the-leader, until: {writes: 5}, for: 15s, steps: heal}

# It wakes up, and cannot learn that it has been replaced. What it then answers depends on how it reads, which is often a setting.
deposed-unaware:
  parts: [the-leader]
  each_setting: true
  needs: *election
  ways:
    # A leader that wakes in the middle of a write may blame its disk, and resign. So it gets time to finish, and its successor
    # has the same faults.
    - - &cut {partition: *leader, from: recovery, recast: true, until: {writes: 50}, for: 30s}
      - {pause: the-leader, at: 150ms, until: {writes: 5}, for: 15s}
      - *cut
      - {pause: the-leader, at: 150ms, until: {writes: 5}, for: 15s, steps: heal}

deposed-by-disk:
  parts: [the-leader]
  needs: a leader that stops sending heartbeats while its disk stalls
  ways:
    - - {disk: {on: the-leader, stall-fsync: 10s}, until: new-leader, for: 10s, steps: heal}

deposed-in-change:
  parts: [the-leader]
  needs: *election
  ways:
    - [*depose, {membership: {do: remove, on: the-follower, unsafely: true}}]

election:
  parts: [the-follower]
  worth: 2
  needs: *election
  ways:
    - - {kill: the-leader, until: new-leader, for: 15s, steps: start}

# The new leader gets a change before it has committed an entry of its own term.
change-after-election:
  parts: [the-follower]
  needs: *election
  ways:
    - - {kill: the-leader, until: new-leader, for: 15s, steps: start}
      # Slow enough for the partition to overtake the first entry, and quick enough for an election.
      - {disk: {on: [the-follower, the-rest], stall-fsync: 150ms}, from: before-previous, for: 5s}
      - {partition: *follower, from: before-heal, for: 700ms}
      - {membership: {do: remove, on: the-leader, unsafely: true}, from: before-heal}

transfer:
  parts: [the-follower, the-leader]
  ways:
    - - {membership: {do: transfer, on: the-follower}, steps: start}

leave:
  parts: [the-leader, the-follower]
  ways:
    - - {membership: &remove {do: remove, on: the-follower}, steps: start}

join:
  parts: [the-follower, the-leader]
  ways:
    - [{membership: *remove}, {membership: {do: add, on: the-follower}, from: recovery, steps: start}]

replace:
  parts: [the-follower, the-leader]
  ways:
    - [{membership: *remove}, {membership: {do: replace, on: the-leader, with: the-follower}, from: recovery, steps: start}]

# A node that was never a member replaces a voter, while no other voter can store the change.
spare:
  parts: [the-leader]
  ways:
    - - {membership: {do: add-learner, on: the-spare}}
      - {disk: {on: &old [the-follower, the-third], stall-fsync: 5s}, from: recovery, for: 3s, steps: heal}
      - {partition: &apart {shape: groups, groups: [[the-leader, the-spare], *old]}, from: before-heal, for: 3s}
      - {power-cut: {on: *old}, from: before-heal, for: 50ms}
      - {membership: {do: replace, on: the-follower, with: the-spare, unsafely: true}}
    - [{partition: *apart, for: 3s, steps: heal}, {membership: {do: add, on: the-spare, unsafely: true}}]

# The leader gets a second change while it cannot commit the first.
two-changes:
  parts: [the-leader]
  ways:
    - - {membership: *remove}
      - {disk: {on: the-rest, stall-fsync: 3s}, from: recovery, for: 3s, steps: heal}
      # This fault only times the changes: one at its start, and one at its end.
      - {disk: {on: the-leader, stall-fsync: 10ms}, for: 500ms}
      - {membership: {do: demote, on: the-leader, unsafely: true}, from: before-heal}
      - {membership: {do: add-learner, on: the-follower, unsafely: true}}

# The leader reaches only a member without a vote.
learner:
  parts: [the-leader]
  ways:
    - - *change
      - &alone {partition: *rest, from: recovery, for: 1500ms, steps: start}
      - &promote {membership: {do: promote, on: the-follower}, at: 2s}
    - [{membership: *remove}, {membership: {do: add-learner, on: the-follower}, from: recovery}, *alone, *promote]

start-after-crash:
  parts: [the-leader]
  ways:
    - - {kill: all, for: 50ms, steps: heal}

start-after-stop:
  parts: [the-leader]
  ways:
    - - {stop: all, for: 50ms, steps: heal}

# Only the system file knows a version to upgrade to.
upgrade:
  parts: [the-follower]
  needs: a scene `upgrade` in `promises.scenes`, with the fault `upgrade` on `the-follower`
  ways: []
