name: reference
parameters: {snapshots: 100, sessions: false, retries: 0, mode: fast, version: "1.10"}
data: [/var/db]
daemon: {argv: [db], log: /var/log/db.log}
ready: {http: {path: /}, answer: status == 200}
client: {http: {address: "http://{{ node.address }}"}}
operations:
  read: &call {request: {path: /}, outcome: [{ok: status == 200, value: json}, {info: true}]}
  write: *call
