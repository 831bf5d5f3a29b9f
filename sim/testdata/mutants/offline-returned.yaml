# Six of ten peers stop in pairs, and are replaced. When they return, they meet each other before they meet the ring.
name: offline-returned
preset: chordd
nodes: 10
vnodes: 1
duration: 100s
heal: 1m
node: {peer-to-peer: true, work-offline: true}
network: {latency: {model: uniform, min: 2ms, max: 20ms}}
faults:
  - {kind: crash, at: 5s, for: 45s, nodes: [0, 1]}
  - {kind: crash, at: 20s, for: 30s, nodes: [2, 3]}
  - {kind: crash, at: 35s, for: 15s, nodes: [4, 5]}
  - {kind: partition, at: 49s, for: 45s, nodes: [0, 1, 2, 3, 4, 5]}
workload:
  - {op: put, rate: 1, keys: 30, preload: 3s}
