name: my-services-test
system: my-services.yaml
time: {before: 3s, during: 30s, after: 5s}
workloads:                      # no job is lost, and none is done twice
  - {kind: queue, clients: 4, keys: 1, rate: 50/s}
faults:
  - {kill: [api], every: 8s ± 4s, for: 1s}
  - {partition: one, every: 8s ± 4s, for: 2s}
