# A peer replaces another one while it has no keys. It is no longer a replica when it writes them offline.
name: offline-empty
preset: chordd
nodes: 7
vnodes: 1
duration: 70s
heal: 1m
node: {peer-to-peer: true, work-offline: true}
network: {latency: {model: uniform, min: 2ms, max: 20ms}}
faults:
  - {kind: crash, at: 2s, for: 10s, nodes: [0]}
  - {kind: partition, at: 40s, for: 25s, nodes: [1, 2]}
workload:
  - {op: put, rate: 5, keys: 30, from: 45s}
