name: my-system
parameters: {port: 8000}
install:
  upload:                       # `from` is relative to this file
    - {from: ./my-server, to: /var/lib/my-system/my-server}
data: [/var/lib/my-system/data] # created, and emptied before each run
daemon:                         # runs as root, without a shell
  log: /var/log/my-system.log
  argv:
    - /var/lib/my-system/my-server
    - --listen
    - "{{ node.address }}:{{ port }}"
    - --peers
    - "{% for peer in nodes %}{{ peer.address }}:{{ port }}{{ '' if loop.last else ',' }}{% endfor %}"
ready: {http: {path: /ready}, answer: status == 200}
# leader: {http: {path: /status}, answer: json.leader}  # if it elects one: a node's name, id or address
promises:                       # what Ordeal holds it to
  nodes: [3]                    # the sizes of its clusters
  available_within: 10s         # a connected majority takes a write within this time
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
