# One of three peers is cut off until it is dropped. It then has the network for only a few seconds at a time.
name: offline-flapping
preset: chordd
nodes: 3
vnodes: 1
duration: 130s
heal: 1m
node: {peer-to-peer: true, work-offline: true}
network: {latency: {model: uniform, min: 2ms, max: 20ms}}
faults:
  - {kind: partition, at: 5s, for: 45s, nodes: [0]}
  - {kind: partition, at: 52s, for: 20s, nodes: [0]}
  - {kind: partition, at: 75s, for: 20s, nodes: [0]}
  - {kind: partition, at: 99s, for: 20s, nodes: [0]}
workload:
  - {op: put, rate: 1, keys: 30, preload: 3s}
  - {op: get, rate: 10, keys: 30}
