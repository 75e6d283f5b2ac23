# ordeal run --matrix campaigns/bugs --seed 1 --stop-on-violation --resume
name: bugs
about: >-
  A test of the harness itself. Each variant is a class of bugs from real systems, with the faults that
  trigger it. It must be invalid with the bug, and valid without. No variant covers a log that is deleted after
  compaction, torn or damaged logs, or needless elections without PreVote.
playbooks: [../raft-node/canary/bug.yaml]
seeds: 10
axes:
  node:
    broken: {verdict: invalid}
    sound: {set: {bug: none}}
  bug:
    # Elections.
    vote-not-persisted:
      set: {bug: vote-not-persisted}
      faults: &kill-all [{kill: all, every: 6s ± 1s, for: 200ms}]
    term-not-persisted:
      set: {bug: term-not-persisted}
      faults: *kill-all
    vote-erased:
      set: {bug: vote-erased}
      faults: &isolate-leader [{partition: leader, every: 5s ± 1s, for: 3s}]
    vote-any-log:                 # n1 misses entries, and is then the first to campaign
      set: {bug: vote-any-log, system.prefer: n1}
      faults:
        - {kill: n1, at: [0s, 10s], for: 5s}
        - {kill: [n2, n3], at: [4s, 14s], for: 1500ms}
    quorum-miscounted:
      set: {bug: quorum-miscounted}
      faults: *isolate-leader

    # Replication.
    no-truncate:
      set: {bug: no-truncate}
      faults: *isolate-leader
    commit-unverified:
      set: {bug: commit-unverified}
      faults: *isolate-leader
    match-over-reported:          # a third leader meets the first one's uncommitted entries
      set: {bug: match-over-reported, system.prefer: n1}
      faults:
        - {partition: {shape: groups, groups: [[n1], [n2, n3]]}, at: [0s, 10s], for: 6s}
        - {kill: [n2, n3], at: [4s, 14s], for: 200ms}
    commit-old-term:              # a new leader depends on a follower that catches up slowly
      set: {bug: commit-old-term, system.flags: "[--no-batching, --no-pipelining]", system.failpoints: "[log-write=20@3]"}
      faults:
        - {kill: n3, at: 0s, for: 6s}
        - {kill: n2, at: 4s, for: 12s}
        - {kill: n1, at: 5s, for: 200ms}
    local-clock:
      set: {bug: local-clock}
      time: {before: 2s, during: 0s, after: 0s}
      faults: []

    # Disks and restarts.
    ack-before-fsync:
      set: {bug: ack-before-fsync, system.prefer: n1, system.failpoints: "[log-write=200@2, log-write=200@3]"}
      faults: *kill-all
    own-append-counts:
      set: {bug: own-append-counts, system.prefer: n1, system.failpoints: "[log-write=250@1]"}
      faults: [{partition: {shape: groups, groups: [[n1, n2], [n3]]}, at: 1s, for: 18s}]
    sync-error-ignored:
      set: {bug: sync-error-ignored}
      workloads: &set [{kind: set, clients: 2n, rate: 40/s, mix: {add: 9, read: 1}}]
      faults:
        - {disk: {fail: fsync, on: all}, at: 0s, for: 5s}
        - {power-cut: {on: all}, at: 3s, for: 4s}
    applied-twice:
      set: {bug: applied-twice}
      workloads: &counter [{kind: counter, clients: 2n, keys: 1, rate: 40/s}]
      faults: [{kill: one, every: 5s, for: 200ms}]
    partial-snapshot-fatal:
      set: {bug: partial-snapshot-fatal, system.flags: "[--snapshot-entries, 10]", system.failpoints: "[snapshot-write=3000]"}
      faults: [{kill: all, at: 1s, for: 200ms}]
      expect: &available {available: {within: 10s}}

    # Membership changes.
    joint-skipped:                # n4 replaces n1 while a majority of the old voters is cut off
      set: {bug: joint-skipped, system.prefer: n3, system.flags: "[--election-ticks, 200]"}
      time: {before: 2s, during: 28s, after: 2s}
      nodes: 4
      founders: 3
      faults:
        - {membership: {do: add-learner, on: n4}, at: 0s}
        - {partition: {shape: groups, groups: [[n1, n2], [n3, n4]]}, at: 4s, for: 14s}
        - {membership: {do: replace, on: n1, with: n4, unsafely: true}, at: 4010ms}
      expect: &slow-elections {available: {within: 1m, while: majority}}
    changes-overlap:
      set: {bug: changes-overlap, system.flags: "[--election-ticks, 300]"}
      nodes: 4
      founders: 2
      faults:
        - {partition: {shape: groups, groups: [[n1], [n2], [n3, n4]]}, at: 0s, for: 4s}
        - {membership: {do: add-learner, on: n3, unsafely: true}, at: 100ms}
        - {membership: {do: add-learner, on: n4, unsafely: true}, at: 2s}
      expect: *slow-elections
    change-before-commit:
      set: {bug: change-before-commit, system.flags: "[--election-ticks, 300]", system.failpoints: "[log-write=1000]"}
      founders: 2
      faults:
        - {membership: transfer, at: 2s}
        - {membership: {do: add-learner, on: n3}, at: 2010ms, after: new-leader}
      expect: *slow-elections
    snapshot-configuration-dropped:
      set: {bug: snapshot-configuration-dropped, system.flags: "[--snapshot-entries, 20, --keep-entries, 5]", system.prefer: n1}
      nodes: 4
      founders: 3
      faults:
        - {kill: n3, at: 0s, for: 8s}
        - {membership: {do: add, on: n4}, at: 1s, after: leader}
    learner-counts:
      set: {bug: learner-counts, system.prefer: n1}
      founders: 2
      faults:
        - {membership: {do: add-learner, on: n3}, at: 0s}
        - {partition: {shape: groups, groups: [[n1, n3], [n2]]}, at: [3s, 9s, 15s], for: 2s}
    wiped-votes:                  # only n1 and n2 have the latest entries; n2 loses them
      set: {bug: wiped-votes, system.prefer: n1}
      workloads: *set
      faults_at_once: 4
      faults:
        - {kill: n3, at: 0s, for: 6s}
        - {kill: n1, at: 3s, for: 12s}
        - {kill: n2, at: 3100ms, for: 4s}
        - command:
            name: wipe
            on: n2
            install: [mv, /var/lib/ordeal/data, /var/lib/ordeal/lost]
            verify: [test, -e, /var/lib/ordeal/lost]
            heal: [rm, -rf, /var/lib/ordeal/lost]
          at: 3200ms
          for: 500ms

    # Reads.
    stale-reads:
      set: {bug: stale-reads}
      faults: *isolate-leader
    lease-forever:
      set: {bug: lease-forever, system.reads: lease}
      faults: [{partition: leader, every: 2500ms, for: 1500ms}]
      workloads: &busy [{kind: register, clients: 4n, readers: 2n, keys: 1, rate: 150/s, mix: {write: 1}}]
    lease-in-transfer:
      set: {bug: lease-in-transfer, system.reads: lease, system.prefer: n1, system.failpoints: "[receive=200@1]"}
      workloads: *busy
      faults: [{membership: transfer, every: 2s}]
    read-before-noop:
      set: {bug: read-before-noop, system.failpoints: "[log-write=100]"}
      faults: *kill-all
    read-before-recovery:
      set: {bug: read-before-recovery}
      faults: *kill-all
    read-before-apply:
      set: {bug: read-before-apply, system.prefer: n1, system.failpoints: "[apply=20@2]"}
      faults: *isolate-leader
    follower-read-early:
      set: {bug: follower-read-early, system.reads: follower, system.prefer: n1, system.failpoints: "[apply=20@2]"}
      faults: *isolate-leader

    # Answers to clients.
    false-failure:                # the request times out, and is committed later
      set: {bug: false-failure, system.flags: "[--timeout-ms, 200]"}
      workloads: *set
      faults: [{pause: followers, every: 3s, for: 400ms}]
    no-dedup:
      set: {bug: no-dedup, system.sessions: true, system.retries: 3, system.flags: "[--timeout-ms, 200]"}
      workloads: *counter
      faults: [{pause: followers, every: 4s, for: 2500ms}]

    # Availability: the cluster gives no wrong answers, but stops answering.
    vote-equal-refused:           # few writes, so that the logs are equal
      set: {bug: vote-equal-refused}
      workloads: [{kind: register, clients: 1n, rate: 3/s, mix: {write: 1}}]
      faults: [{kill: all, at: [0s, 4s], for: 200ms}]
      expect: *available
    pre-vote-own-term:
      set: {bug: pre-vote-own-term}
      faults: [{kill: all, at: 0s, for: 200ms}]
      expect: *available
    no-check-quorum:              # the leader reaches only n2, which the others need for a majority
      set: {bug: no-check-quorum, system.prefer: n1}
      nodes: 4
      faults:
        - partition: {shape: groups, grudge: {n1: [n3, n4], n3: [n1], n4: [n1]}}
          at: 1s
          for: 18s
      expect: {available: {within: 10s, despite: [partition]}}
    new-member-ignored:
      set: {bug: new-member-ignored}
      nodes: 2
      founders: 1
      faults: [{membership: {do: add, on: n2, join: vote-at-once, unsafely: true}, at: 0s}]
      expect: {available: {within: 10s, despite: [membership]}}
    no-campaign-after-restart:
      set: {bug: no-campaign-after-restart}
      faults: [{restart: {on: all}, at: 0s}, {kill: leader, at: 4s, for: 16s}]
      expect: &majority {available: {within: 10s, while: majority}}
    stuck-after-transfer:
      set: {bug: stuck-after-transfer}
      faults: [{membership: {do: transfer, on: n1}, at: [0s, 2s]}, {membership: {do: transfer, on: n2}, at: 1s}]
      expect: *majority
    stalled-leader-stays:
      set: {bug: stalled-leader-stays}
      faults: [{disk: {on: leader, stall-fsync: 30s}, at: 1s, for: 18s}]
      expect: *majority
    former-leader-refused:        # only the old leader has the latest entries, and it needs the vote of n2
      set: {bug: former-leader-refused, system.prefer: n1}
      faults:
        - {kill: n3, at: 0s, for: 20s}
        - {partition: {shape: groups, groups: [[n1], [n2]]}, at: 1s, for: 2s}
      expect: *majority
