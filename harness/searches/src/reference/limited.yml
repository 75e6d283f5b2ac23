  counter.add: *call
members:
  view: {http: {path: /}, voters: json.voters}
  add: &change {path: /}
  remove: *change
promises:
  with: {version: "2.10"}
  nodes: [2, 3]
  workloads: [register, counter]
  except: [power-cut, pause]
  restart_after_disk_error: true
