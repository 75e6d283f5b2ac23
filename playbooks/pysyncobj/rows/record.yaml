name: pysyncobj-record
runs:
  - playbook: ../record/pysyncobj-restarts.yaml
    set: {system.version: "0.3.14"}
    labels: {bug: "201", system: PySyncObj, version: "0.3.14",
             report: "https://github.com/bakwc/PySyncObj/issues/201"}
    verdict: invalid
    symptom: "^(two-leaders|lost):"
  - playbook: ../record/pysyncobj-restarts.yaml
    set: {system.version: "0.3.17"}
    labels: {bug: "201", system: PySyncObj, version: "0.3.17"}

  - playbook: ../record/pysyncobj-elections.yaml
    set: {system.version: "0.3.11"}
    labels: {bug: "166", system: PySyncObj, version: "0.3.11",
             report: "https://github.com/bakwc/PySyncObj/issues/166"}
    verdict: invalid
    symptom: "^commit-decreased:"
  - playbook: ../record/pysyncobj-elections.yaml
    set: {system.version: "0.3.17"}
    labels: {bug: "166", system: PySyncObj, version: "0.3.17"}

  - playbook: ../record/pysyncobj-large-write.yaml
    set: {system.version: "0.3.15"}
    labels: {bug: "199", system: PySyncObj, version: "0.3.15",
             report: "https://github.com/bakwc/PySyncObj/issues/199"}
    verdict: invalid
    symptom: "IndexError"
  - playbook: ../record/pysyncobj-large-write.yaml
    set: {system.version: "0.3.17"}
    labels: {bug: "199", system: PySyncObj, version: "0.3.17"}
