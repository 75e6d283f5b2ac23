name: redis-record
runs:
  - playbook: ../record/redis-waitaof.yaml
    set: {system.version: "7.4.0"}
    labels: {bug: "13793", system: Redis, version: "7.4.0",
             report: "https://github.com/redis/redis/pull/13793"}
    verdict: invalid
    symptom: "^lost:"
  - playbook: ../record/redis-waitaof.yaml
    set: {system.version: "8.6.0"}
    labels: {bug: "13793", system: Redis, version: "8.6.0"}

  # Searched for in public issues and pull requests, by both messages of the server and by the cause.
  - playbook: ../record/redis-manifest.yaml
    set: {system.version: "8.8.0"}
    labels: {bug: new-manifest, system: Redis, version: "8.8.0", setting: the sync of the folder fails}
    verdict: invalid
    symptom: "^not-recovered:"
  - playbook: ../record/redis-manifest.yaml
    set: {system.version: "8.8.0", file: "*.manifest"}
    labels: {bug: new-manifest, system: Redis, version: "8.8.0", setting: the sync of the new manifest fails}
