# ordeal gallery --planted --hunt 10m
name: planted
about: >-
  The bugs that can be switched on in ordeal-node-bugs, for hunts that know only the system. The playbook merely
  names the system; campaigns/bugs has the faults that trigger each bug.
playbooks: [../raft-node/canary/bug.yaml]
verdict: invalid
set:
  bug: [
    ack-before-fsync, applied-twice, change-before-commit, changes-overlap, commit-old-term, commit-unverified,
    false-failure, follower-read-early, joint-skipped, learner-counts, lease-forever, lease-in-transfer,
    local-clock, lost-on-restart, match-over-reported, new-member-ignored, no-check-quorum, no-dedup, no-truncate,
    own-append-counts, partial-snapshot-fatal, pre-vote-own-term, quorum-miscounted, read-before-apply,
    read-before-noop, read-before-recovery, snapshot-configuration-dropped, stale-reads, sync-error-ignored,
    sync-skipped, term-not-persisted, vote-any-log, vote-equal-refused, vote-erased, vote-not-persisted, wiped-votes,
    former-leader-refused, no-campaign-after-restart, stalled-leader-stays, stuck-after-transfer]

# Never tune the search on these, or its results say nothing about bugs that it does not know.
runs:
  - {playbook: ../raft-node/canary/bug.yaml, verdict: invalid, set: {bug: apply-uncommitted},
     labels: {bug: apply-uncommitted, setting: held out}}
  - {playbook: ../raft-node/canary/bug.yaml, verdict: invalid, set: {bug: commit-goes-back},
     labels: {bug: commit-goes-back, setting: held out}}
  - {playbook: ../raft-node/canary/bug.yaml, verdict: invalid, set: {bug: configuration-kept},
     labels: {bug: configuration-kept, setting: held out}}
  - {playbook: ../raft-node/canary/bug.yaml, verdict: invalid, set: {bug: lost-disk-believed},
     labels: {bug: lost-disk-believed, setting: held out}}
  - {playbook: ../raft-node/canary/bug.yaml, verdict: invalid, set: {bug: never-revived},
     labels: {bug: never-revived, setting: held out}}
  - {playbook: ../raft-node/canary/bug.yaml, verdict: invalid, set: {bug: no-noop},
     labels: {bug: no-noop, setting: held out}}
  - {playbook: ../raft-node/canary/bug.yaml, verdict: invalid, set: {bug: read-round-confused},
     labels: {bug: read-round-confused, setting: held out}}
  - {playbook: ../raft-node/canary/bug.yaml, verdict: invalid, set: {bug: refused-yet-proposed},
     labels: {bug: refused-yet-proposed, setting: held out}}
  - {playbook: ../raft-node/canary/bug.yaml, verdict: invalid, set: {bug: stale-ack-ends-probe},
     labels: {bug: stale-ack-ends-probe, setting: held out}}
  - {playbook: ../raft-node/canary/bug.yaml, verdict: invalid, set: {bug: candidate-ignores-votes},
     labels: {bug: candidate-ignores-votes, setting: held out}}
  - {playbook: ../raft-node/canary/bug.yaml, verdict: invalid, set: {bug: snapshot-failure-unreported},
     labels: {bug: snapshot-failure-unreported, setting: held out}}
