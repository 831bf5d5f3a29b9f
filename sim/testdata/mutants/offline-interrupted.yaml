# A dropped peer meets one of two replicas, and forces an election. The test then cuts it off, and the other replica wakes.
name: offline-interrupted
preset: chordd
nodes: 3
vnodes: 1
duration: 170s
heal: 1m
node: {peer-to-peer: true, work-offline: true}
network: {latency: {model: uniform, min: 2ms, max: 20ms}}
faults:
  - {kind: pause, at: 5s, for: 50s, nodes: [2]}
  - {kind: pause, at: 50s, for: 50s, nodes: [1]}
workload:
  - {op: put, rate: 0.5, keys: 10, preload: 3s}
  - {op: get, rate: 10, keys: 10, from: 100s}
