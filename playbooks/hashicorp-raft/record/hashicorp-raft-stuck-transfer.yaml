name: hashicorp-raft-stuck-transfer
about: >-
  A follower was down for so long that the leader's sender for it sleeps
  for 10 s. Two requests to transfer the leadership to it wait for that sender, and the leader steps down meanwhile.
  When it leads again, it answers everything with "leadership transfer in progress". Control: `--set away=1s`.

parameters: {away: 12s}

system: {use: hashicorp-raft}
nodes: 3
time: {before: 2s, during: 1s, after: 15s}
workloads:
  - {kind: register, clients: 2n, keys: 3, rate: 30/s}
faults:
  # After twelve refused connections, the sender sleeps from about 10.5 s to 20.7 s.
  - {kill: the-follower, from: recovery, for: "${away}"}
  # This fault only times the next two: the transfer at its start, and the partition at its end.
  - {delay: {on: the-leader, by: 1ms}, from: previous, at: 13500ms, for: 3s}
  # The leader loses its lease. The links are back before the sender wakes, so it ends without emptying its channel.
  - {partition: {shape: groups, groups: [[the-leader], [the-follower, the-rest]]}, from: before-heal, for: 2500ms}
  # The first request times out after 1 s and leaves that channel full. Ordeal repeats it, and the second blocks there.
  - {membership: {do: transfer, on: the-follower}, from: previous}
  - {membership: {do: transfer, on: the-leader}, from: recovery}
expect:
  available: {within: 10s, while: majority}
