# What the episodes of `ordeal hunt --system` are made of. shape.rs explains `any`, `from` and `to`.

# NODES stands for the target. A fault that the system does not support is left out. So is one that
# `promises.except` covers.
#
#   crash       ends the daemon
#   absence     keeps a node from the others
#   strain      makes its work harder
#   background  is mild enough for all nodes to work on, while other faults strike
#   error       fails its calls; the daemon may exit
#   step        is over once it is done; the steps of `undo` follow it
#   burst       is traffic that a node gets as it goes
#   blind       is a request that concerns a node that is away
#   late        delays the messages to a leader that is about to go; its act sets the time
#   distant     slows a node's links, so that some requests are always on their way
#   sluggish    slows the disks, so that a strike can land between the steps of a change of members
#   narrow      leaves links that have room for the workloads, and take seconds for a large value
#   bulk        is large values; its act sets their rate
#   filling     makes the store grow, with values so small that no limit of a system refuses them
faults:
  - {role: crash, weight: 8, fault: {kill: NODES}}
  - {role: crash, weight: 2, fault: {stop: NODES}}
  - role: crash
    weight: 8
    fault: {power-cut: {on: NODES, unsynced: {any: [lost, lost, torn, reordered]}, names: {any: [lost, kept]}}}
  - {role: absence, weight: 8, fault: {partition: {shape: groups, groups: NODES}}}
  - {role: absence, weight: 4, fault: {pause: NODES}}
  - {role: absence, weight: 4, fault: {disk: {on: NODES, stall-fsync: 15s}}}
  - {role: strain, weight: 2, fault: {partition: {any: [random, bridge, halves, link, one-way, {shape: leader, one-way: true}]}}}
  - {role: strain, weight: 1, fault: {slow: {on: NODES, share: {from: 50, to: 95, unit: "%"}}}}
  - {role: strain, weight: 1, fault: {loss: {on: NODES, share: {from: 2, to: 60, unit: "%"}}}}
  - {role: strain, weight: 2, fault: {delay: {on: NODES, by: {from: 5, to: 1000, unit: ms}}}}
  - {role: strain, weight: 0.3, fault: {reorder: {on: NODES, share: {from: 2, to: 50, unit: "%"}, by: {from: 2, to: 200, unit: ms}}}}
  - {role: strain, weight: 0.3, fault: {duplicate: {on: NODES, share: {from: 2, to: 50, unit: "%"}}}}
  - {role: strain, weight: 0.3, fault: {corrupt: {on: NODES, share: {from: 1, to: 20, unit: "%"}}}}
  - {role: strain, weight: 0.5, fault: {rate: {on: NODES, kbit: {from: 32, to: 4096}}}}
  - {role: strain, weight: 2, fault: {message: {do: {any: [hold, hold, cut]}, from: NODES}}}
  - {role: late, weight: 1, fault: {message: {do: delay, by: 1s, from: all, to: NODES}}}
  - {role: distant, weight: 1, fault: {delay: {on: NODES, by: {from: 30, to: 100, unit: ms}}}}
  - {role: sluggish, weight: 1, fault: {disk: {on: NODES, stall-fsync: 150ms}}}
  - role: strain
    weight: 2
    fault:
      client:
        any:
          - {do: cut, on: NODES}
          - {do: delay, on: NODES, by: {from: 100, to: 5000, unit: ms}}
          - {do: lose-answers, on: NODES, share: {from: 5, to: 100, unit: "%"}, silent: {any: [true, false]}}
  - {role: strain, weight: 1, fault: {clock: {on: NODES, by: {from: 50, to: 3600000, unit: ms}, back: {any: [true, false]}}}}
  - {role: strain, weight: 4, fault: {disk: {on: NODES, stall-fsync: {from: 20, to: 3000, unit: ms}}}}
  - {role: strain, weight: 1, fault: {disk: {on: NODES, slow: {from: 2, to: 200, unit: ms}}}}
  - {role: background, weight: 3, fault: {disk: {on: NODES, stall-fsync: {from: 20, to: 800, unit: ms}}}}
  - {role: background, weight: 2, fault: {delay: {on: NODES, by: {from: 5, to: 100, unit: ms}}}}
  - {role: background, weight: 0.5, fault: {loss: {on: NODES, share: {from: 1, to: 10, unit: "%"}}}}
  - {role: strain, weight: 4, fault: {ballast: {on: NODES, bytes: {from: 20000, to: 1000000}, rate: {from: 1, to: 4}}}}
  - {role: background, weight: 3, fault: {ballast: {on: NODES, bytes: {from: 100, to: 100000}, rate: {from: 3, to: 12}}}}
  - {role: burst, weight: 1, fault: {ballast: {on: NODES, bytes: {from: 1, to: 200}, rate: {from: 500, to: 1500}}}}
  - {role: narrow, weight: 1, fault: {rate: {on: NODES, kbit: 4000}}}
  - {role: bulk, weight: 1, fault: {ballast: {on: NODES, bytes: {from: 400000, to: 600000}, rate: 4}}}
  - {role: filling, weight: 1, fault: {ballast: {on: NODES, bytes: 1500, rate: 400, keys: 1000}}}
  - {role: blind, weight: 1, fault: {membership: {do: transfer, on: NODES, unsafely: true}}}
  - role: error
    weight: 6
    fault: {disk: {on: NODES, fail: {any: [write, write, fsync, fsync, create, rename]}, nth: {from: 1, to: 10}, error: {any: [eio, enospc]}}}
  - {role: error, weight: 2, fault: {disk: {on: NODES, full: true}}}
  - {role: step, weight: 1, fault: {restart: {on: NODES, between: 100ms}}}
  - {role: step, weight: 4, fault: {membership: transfer}}
  - {role: step, weight: 2, fault: &remove {membership: {do: remove, on: NODES}}, undo: [{membership: add}]}
  - {role: step, weight: 2, fault: *remove, undo: [{membership: {do: add, join: vote-at-once}}]}
  - {role: step, weight: 2, fault: *remove, undo: [{membership: add-learner}, {membership: promote}]}
  - {role: step, weight: 2, fault: *remove, undo: [{membership: replace}, {membership: add}]}
  - {role: step, weight: 2, fault: {membership: {do: demote, on: NODES}}, undo: [{membership: promote}]}

# There is one such fault for each chore of the system. NAME stands for its name.
chore: {role: step, weight: 3, fault: {chore: {name: NAME, on: NODES}}}

# The moments at which a fault can strike. A log line shows one (`playbook/situations.yml`). Without
# that, a call to the disk stands for it. `after` is what brings it about. Many systems log their work only when
# it is done, so a call on one of its `files` also shows it. Those in which a node replaces its stored data are
# `worth` more: a crash can do most harm there, and other faults hardly ever hit them by chance.
situations:
  - {name: first-start, after: start}
  - {name: disk-call, after: nothing}
  - {name: crash-recovery, after: crash}
  - {name: catch-up, after: absence}
  - name: election
    after: absent-leader
  - name: leader-changed
    after: absent-leader
  - name: log-truncated
    after: absent-leader
  - name: snapshot-taken
    worth: 2
    after: nothing
    files: &snapshots {any: ["*snap*", "*snap*", "*snap*", "*snap*/*", "*snap*/*/*"]}
  - name: snapshot-sent
    after: absence
  - name: snapshot-installed
    worth: 5
    after: absence
    files: *snapshots

# The calls to the disk at which a fault can strike: any, one on the files of a situation, and those that several
# crashes in a row count through.
calls:
  anywhere:
    any:
      - {fsync: "*", nth: {from: 1, to: 12}}
      - {fsync: "*", nth: {from: 1, to: 3}}
      - {write: "*", nth: {from: 1, to: 30}}
      - {mid-write: "*"}
      - {create: "*", nth: {from: 1, to: 3}}
      - {create: "*", nth: {from: 1, to: 6}}
      - {rename: "*", nth: {from: 1, to: 3}}
      - {remove: "*"}
  on_files:
    any:
      - {write: FILES, nth: {from: 1, to: 3}}
      - {fsync: FILES}
      - {rename: FILES}
      - {create: FILES, then: {fsync: "*", nth: {from: 1, to: 4}}}
  walked: {any: [{fsync: "*"}, {fsync: "*"}, {fsync: "*"}, {write: "*"}]}

# Of all workloads together, in a second.
rate: {from: 40, to: 300}

# How an episode changes the keys of a workload in ../workloads.yml, if the system has the operations.
workloads:
  register:
    any:
      - {keys: {from: 1, to: 16}}
      - {keys: {from: 1, to: 16}, clients: 3n, readers: 2n}
  append: {clients: {from: 4, to: 16}, keys: {from: 2, to: 16}}
  lock:
    any:
      - {}
      - {mix: {acquire: {from: 5, to: 50}, renew: {from: 5, to: 500}, release: {from: 1, to: 50}}}
  watch:
    any:
      - {clients: 6n, readers: 4n}
      - {clients: 6n, readers: 4n, keys: {from: 1, to: 8}, mix: {write: {from: 1, to: 30}, watch: 1}}
      - keys: {from: 1, to: 4}
        mix: {write: 10, delete: {from: 2, to: 20}, watch: {from: 5, to: 50}, compact: {from: 1, to: 8}}
