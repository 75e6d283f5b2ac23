name: braft-own-builds
runs:
  - playbook: ../register.yaml
    labels: {system: braft, setting: default, promise: linearizable}
  - playbook: ../canary/braft-no-sync.yaml
    labels: {system: braft, setting: raft_sync=false, promise: recent writes can be lost}
    verdict: invalid
