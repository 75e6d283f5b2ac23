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
