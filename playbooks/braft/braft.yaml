name: braft
about: >-
  Registers on the C++ library braft, through the server of its example `atomic`. braft is in no registry, so you
  supply that program. The host name of each node must resolve to its address.

parameters:
  binary: atomic_server         # in the PATH, or its path
  sync: true                    # false: the log is not synced
  snapshot_seconds: 0           # between two snapshots; 0 for none
  segment_bytes: 8388608
  election_ms: 500
  port: 8100

install:
  upload:
    - {from: "{{ binary }}", to: /var/lib/ordeal/bin/atomic_server}

data: [/var/lib/ordeal/braft]

daemon:
  argv:
    - /var/lib/ordeal/bin/atomic_server
    - -port={{ port }}
    - -data_path=/var/lib/ordeal/braft
    - -conf={% for n in founders if not node.joins %}{{ n.address }}:{{ port }}:0,{% endfor %}
    - -election_timeout_ms={{ election_ms }}
    - -snapshot_interval={{ snapshot_seconds }}
    - -raft_sync={{ sync | lower }}
    - -raft_sync_segments={{ sync | lower }}
    - -raft_max_segment_size={{ segment_bytes }}
    - -graceful_quit_on_sigterm
  log: /var/log/ordeal-braft.log

ready:
  http: &status {path: "/raft_stat?console=1"}
  answer: "'state: LEADER' in text or 'last_msg_to_now' in text and 'leader: 0.0.0.0' not in text"

leader:
  http: *status
  answer: "node.name if 'state: LEADER' in text else none"

raft:
  http: *status
  groups: '[text] if "\nterm: " in text else []'
  answers:
    term: '(item | split("\nterm: ") | list)[1] | split | first | int'
    leader: "(item | split('peer_id: ') | list)[1] | split | first if 'state: LEADER' in item else none"

chores:
  snapshot: [{method: POST, path: /CliService/snapshot, body: '{"group_id":"Atomic"}'}]

promises:
  # The example neither syncs its snapshots nor checks that they were written.
  except: [power-cut, disk]
  workloads: [register]
  available_within: 30s
  with: {snapshot_seconds: 2, segment_bytes: 4096}
  settings: {snapshot_seconds: {from: 1, to: 10}, segment_bytes: {from: 1024, to: 65536}}
  situations:
    election: start vote and grant vote self
    log-truncated: Truncating .* truncate size
    snapshot-taken: snapshot_save_done
    snapshot-sent: send InstallSnapshotRequest
    snapshot-installed: received InstallSnapshotRequest

client:
  http: {address: "http://{{ node.address }}:{{ port }}", headers: {content-type: application/json}}
  timeout: 2s
  outcome:
    # A leader that steps down also redirects the writes that are already in its log.
    - {info: true, error: "'redirected' if status == 200 else status"}

# Keys are numbers, and a key that is absent has the value 0. So each value is stored plus one.
operations:
  register.read:
    request: {method: POST, path: /AtomicService/get, body: '{"id":1{{ key | list | select("in", "0123456789") | join }}}'}
    harmless: true
    outcome:
      - {ok: json.success, value: json.old_value - 1 if json.old_value else none}
      - {fail: status == 200, leader: "json.redirect | split(':') | first if json.redirect else none"}
  register.write:
    request:
      method: POST
      path: /AtomicService/exchange
      body: '{"id":1{{ key | list | select("in", "0123456789") | join }},"value":{{ value + 1 }}}'
    outcome: [{ok: json.success}]
  register.cas:
    request:
      method: POST
      path: /AtomicService/compare_exchange
      body: >-
        {"id":1{{ key | list | select("in", "0123456789") | join }},
        "expected_value":{{ 0 if value[0] is none else value[0] + 1 }},"new_value":{{ value[1] + 1 }}}
    outcome:
      - {ok: json.success}
      - {fail: json.old_value is defined, error: "'mismatch'"}
