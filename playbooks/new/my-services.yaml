# Without a `daemon`, the nodes are the services of the Compose file that `--on` names.
name: my-services
roles:                          # the services that clients call
  api: {}
outside: []                     # what the services may reach outside their copy, such as example.org:443
ready: {http: {path: /ready}, answer: status == 200}
client:
  http: {address: "http://{{ node.address }}:8080"}    # the port inside the container
  timeout: 2s
  outcome:                      # for answers that no rule of the operation matches
    - {info: true, error: status}
operations:                     # `ordeal playbook operations` lists those of each workload
  enqueue:                      # hands in a job with this number
    request: {method: POST, path: "/jobs/{{ value }}"}
    outcome:
      - {ok: status == 200}
  dequeue:                      # takes the number of a job that is done, or none
    request: {method: POST, path: /results/take}
    outcome:
      - {ok: status == 200, value: json}
