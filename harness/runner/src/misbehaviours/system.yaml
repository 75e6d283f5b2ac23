# The test fills in the address, and adds the other operations.
name: misbehaving
daemon: {argv: [sleep, infinity], log: /var/log/unused.log}
ready: {command: [echo], answer: status == 0}
client:
  http: {address: "http://ADDRESS"}
  timeout: 1m
  rest: 1ms
  outcome:
    - {ok: status == 200, value: json.value}
    - {fail: status == 421, leader: json.value}
    - {fail: status == 409}
    - {fail: status == 410, error: "'compacted'"}
    - {info: true, error: status}
operations:
  read: &all
    request:
      method: POST
      path: /
      body: '{{ {"f": f, "key": key, "value": value, "node": node.name, "process": process} | tojson }}'
