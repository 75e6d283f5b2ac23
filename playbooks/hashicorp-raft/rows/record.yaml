name: hashicorp-raft-record
runs:
  - playbook: ../record/hashicorp-raft-hanging-disk.yaml
    set: {system.version: "1.7.3"}
    labels: {bug: "503", system: hashicorp/raft, version: "1.7.3", setting: the leader's disk hangs,
             report: "https://github.com/hashicorp/raft/issues/503"}
    verdict: invalid
    symptom: "^unavailable:"
  - playbook: ../record/hashicorp-raft-hanging-disk.yaml
    set: {system.version: "1.7.3", on: the-follower}
    labels: {bug: "503", system: hashicorp/raft, version: "1.7.3", setting: a follower's disk hangs}
  - playbook: ../record/hashicorp-raft-stuck-transfer.yaml
    set: {system.version: "1.7.3"}
    labels: {bug: "696", system: hashicorp/raft, version: "1.7.3", setting: a leader refuses all writes after a transfer that it never ended,
             report: "https://github.com/hashicorp/raft/issues/696"}
    verdict: invalid
    symptom: "leadership transfer in progress"
  - playbook: ../record/hashicorp-raft-stuck-transfer.yaml
    set: {system.version: "1.7.3", away: 1s}
    labels: {bug: "696", system: hashicorp/raft, version: "1.7.3", setting: the follower is away for a second}
  - playbook: ../record/hashicorp-raft-snapshot-loop.yaml
    set: {system.version: "1.7.3"}
    labels: {bug: "697", system: hashicorp/raft, version: "1.7.3", setting: a deposed leader installs snapshots for ever,
             report: "https://github.com/hashicorp/raft/issues/697"}
    verdict: invalid
    symptom: "keeps installing snapshots"
  - playbook: ../record/hashicorp-raft-snapshot-loop.yaml
    set: {system.version: "1.7.3", hang: 1s}
    labels: {bug: "697", system: hashicorp/raft, version: "1.7.3", setting: its uncommitted tail is short}
