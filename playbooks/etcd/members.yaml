name: etcd-members
about: >-
  etcd grows from one member to four and shrinks to three while clients read and write. New members
  join as learners and are promoted once etcd reports them in sync. One member is killed; another is
  replaced, and rejoins with an empty disk. The registers must stay linearizable throughout. The
  report shows the members before and after each change, and how long it took.

system: {use: etcd}
nodes: 4
founders: 1
time: {before: 2s, during: 72s, after: 4s}
workloads:
  - {kind: register, clients: 2n, keys: 10, mix: {read: 5, write: 4, cas: 1}}
faults:
  - membership: add               # joins as a learner, then votes
    at: [1s, 14s, 50s]            # from 3.6 on, a new member can take 6 s more to answer
  - kill: one                     # one of the voters
    at: 28s
    for: 2s
  - membership: {do: replace, join: vote-at-once}
    at: 36s
  - membership: transfer
    at: 63s
  - membership: {do: remove, on: leader}
    at: 67s
faults_at_once: 2
expect:
  ok: {before: {read: 5, write: 5}, during: {read: 100, write: 100}, after: {read: 20, write: 20}}
  faults: {membership: 5, kill: 1}
