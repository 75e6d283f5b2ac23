  cas: *call
  register.delete: *call
  set.add: *call
  append.txn: *call
  queue.enqueue: *call
  queue.dequeue: *call
  lock.acquire: *call
  lock.renew: *call
  lock.release: *call
  watch.watch: *call
  watch.delete: *call
leader: {http: {path: /}, answer: json}
messages: {ports: [7000], frame: {length: u32le, plus: 4}, kinds: {vote: ^v}}
chores: {compact: [{path: /}]}
members:
  view: {http: {path: /}, voters: json.voters, learners: json.learners}
  add: &change {path: /}
  add-learner: *change
  promote: *change
  demote: *change
  remove: *change
  replace: *change
  transfer: *change
promises:
  nodes: [1, 3, 5]
  level: serializable
  checks: {watch: watch-latest}
  available_within: 10s
  survives_emptied_disk: true
  settings:
    snapshots: {from: 5, to: 300}
    sessions, retries: [[false, 0], [true, 3]]
  situations: {backup: backing up}
  sweep: {nodes: 3, with: {mode: safe}}
  faults:
    - {damage: {on: n1, files: /var/db/*.log, how: flip}, every: 5s, for: 1s}
    - {damage: {files: /var/db/*.snap}, at: 1s}
    - {clock: {on: "n2, n3", by: 1min, back: "yes"}, at: 1s}
