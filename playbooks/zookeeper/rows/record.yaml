# No playbook shows ZOOKEEPER-4925. A lagging node must catch up from the leader's log, and not by a snapshot.
name: zookeeper-record
runs:
  - playbook: ../record/zookeeper-lagging-nodes.yaml
    set: {system.version: "3.9.4"}
    labels: {bug: ZOOKEEPER-2846, system: ZooKeeper, version: "3.9.4", setting: default,
             report: "https://github.com/apache/zookeeper/pull/314"}
    verdict: invalid
    symptom: "^not-replicated:"
  - playbook: ../record/zookeeper-lagging-nodes.yaml
    set: {system.version: "3.9.4", system.sync_from_disk: false}
    labels: {bug: ZOOKEEPER-2846, system: ZooKeeper, version: "3.9.4", setting: snapshotSizeFactor=-1}

  - playbook: ../record/zookeeper-sync.yaml
    set: {system.version: "3.9.4", system.reads: sync}
    labels: {bug: ZOOKEEPER-1675, system: ZooKeeper, version: "3.9.4", setting: sync() before each read,
             report: "https://github.com/apache/zookeeper/pull/2069"}
    verdict: invalid
    symptom: "^stale-read:"
  - playbook: ../record/zookeeper-sync.yaml
    set: {system.version: "3.9.4", system.reads: quorum}
    labels: {bug: ZOOKEEPER-1675, system: ZooKeeper, version: "3.9.4", setting: a write before each read}

  # Searched for in public issues and pull requests on GitHub, by the cause and the symptom. ZOOKEEPER-2872 is about the
  # first write of this snapshot.
  - playbook: ../record/zookeeper-snapshot.yaml
    set: {system.version: "3.9.7"}
    labels: {bug: new-snapshot, system: ZooKeeper, version: "3.9.7", setting: a kill while the snapshot is rewritten}
    verdict: invalid
    symptom: "^lost:"
  - playbook: ../record/zookeeper-snapshot.yaml
    set: {system.version: "3.9.7", file: acceptedEpoch.tmp}
    labels: {bug: new-snapshot, system: ZooKeeper, version: "3.9.7", setting: a kill just after that}
