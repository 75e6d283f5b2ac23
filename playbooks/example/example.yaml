name: example
about: >-
  The small server that `ordeal new system` writes. The first node has the data, and the others pass
  requests on to it. Idle nodes need no processor time, so a small machine can run many of them.

parameters: {port: 8000}
install:
  packages: {python3: python3}
  upload:                       # `from` is relative to this file
    - {from: ../new/my-server.py, to: /var/lib/my-system/my-server}
data: [/var/lib/my-system/data] # created, and emptied before each run
daemon:                         # runs as root, without a shell
  argv: [/var/lib/my-system/my-server, --listen, "{{ node.address }}:{{ port }}"]
  log: /var/log/my-system.log
ready: {http: {path: /ready}, answer: status == 200, within: 2min}
leader: {http: {path: /status}, answer: json.leader}    # optional; a node's name, id or address
version: {http: {path: /status}, answer: json.version}  # optional; for reports
promises: {fails_over: false}
client:
  http: {address: "http://{{ node.address }}:{{ port }}"}
  timeout: 2s
  outcome:                      # for answers that no rule of the operation matches
    - {info: true, error: status}
operations:
  read:
    request: {path: "/{{ key | urlencode }}"}
    harmless: true              # read-only: an unanswered read counts as failed
    outcome:
      - {ok: status == 200, value: json.value}
      - {ok: status == 404, value: none}
  write:
    request: {method: PUT, path: "/{{ key | urlencode }}", body: "{{ value | tojson }}"}
    outcome:
      - {ok: status == 200}
