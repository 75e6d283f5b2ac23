# Our node, with a command in each place that takes one, and with short waits.
extends: raft-node
parameters: {flags: [--election-ticks, 25, --heartbeat-ticks, 3, --segment-bytes, 262144]}
files: {/var/lib/ordeal/note: "{{ node.name }}"}
prepare: [["true"]]
settle: [["true"]]
once: {prepare: [["true"]], init: [["true"]], settle: [["true"]]}
client: {timeout: 500ms}
ready: {within: 15s}
version: {http: null, command: [echo, '{"version": 1}']}
chores:
  snapshot: [{method: POST, path: /snapshot, headers: {content-type: application/json}, body: "{}"}]
promises: {nodes: [3], workloads: [register], checks: null, settings: null}
