name: my-system
parameters: {port: 8000}
install:
  upload:                       # `from` is relative to this file
    - {from: ./my-server, to: /var/lib/my-system/my-server}
data: [/var/lib/my-system/data] # created, and emptied before each run
daemon:                         # runs as root, without a shell
  argv: [/var/lib/my-system/my-server, --primary, "{{ nodes[0].address }}", --listen, "{{ node.address }}:{{ port }}"]
  log: /var/log/my-system.log
ready: {http: {path: /ready}, answer: status == 200}
leader: {http: {path: /status}, answer: json.leader}    # optional; a node's name, id or address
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
