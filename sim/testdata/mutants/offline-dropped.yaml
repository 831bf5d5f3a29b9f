# A peer that has been dropped can call the others before they can call it.
name: offline-dropped
preset: chordd
nodes: 3
vnodes: 1
duration: 80s
heal: 1m
node: {peer-to-peer: true, work-offline: true, sweep-interval: 2s}
network: {latency: {model: uniform, min: 2ms, max: 20ms}}
faults:
  - {kind: partition, at: 5s, for: 45s, nodes: [0]}
  - {kind: deaf, at: 45s, for: 30s, nodes: [0]}
workload:
  - {op: put, rate: 1, keys: 30, preload: 3s}
