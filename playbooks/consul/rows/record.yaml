name: consul-record
runs:
  - playbook: ../record/consul-paused-leader.yaml
    set: {system.version: "1.7.3", system.reads: default}
    labels: {bug: "54", system: Consul, version: "1.7.3", setting: default reads,
             report: "https://github.com/hashicorp/consul/issues/54"}
    verdict: invalid
    symptom: "^stale-read:.*sequential consistency holds"    # not the empty state of a leader that has just started
  - playbook: ../record/consul-paused-leader.yaml
    set: {system.version: "1.7.3"}
    labels: {bug: "54", system: Consul, version: "1.7.3", setting: consistent reads}

  - playbook: ../record/consul-index.yaml
    set: {system.version: "1.7.3", system.resend: true}
    labels: {bug: "7826", system: Consul, version: "1.7.3", setting: each value stored twice,
             report: "https://github.com/hashicorp/consul/issues/7826"}
    verdict: invalid
    symptom: "^(stale|own-write-unread):"
  - playbook: ../record/consul-index.yaml
    set: {system.version: "1.7.3"}
    labels: {bug: "7826", system: Consul, version: "1.7.3", setting: each value stored once}

  - playbook: ../record/consul-hanging-disk.yaml
    set: {system.version: "1.7.3"}
    labels: {bug: "3552", system: Consul, version: "1.7.3", setting: the leader's disk hangs,
             report: "https://github.com/hashicorp/consul/issues/3552"}
    verdict: invalid
    symptom: "^unavailable:"
  - playbook: ../record/consul-hanging-disk.yaml
    set: {system.version: "1.7.3", on: the-follower}
    labels: {bug: "3552", system: Consul, version: "1.7.3", setting: a follower's disk hangs}
