# A dropped peer meets one of two replicas, and forces an election. The other replica wakes while the candidate stalls.
name: offline-overtaken
preset: chordd
nodes: 3
vnodes: 1
duration: 150s
heal: 1m
node: {peer-to-peer: true, work-offline: true}
network: {latency: {model: uniform, min: 2ms, max: 20ms}}
faults:
  - {kind: pause, at: 5s, for: 50s, nodes: [2]}
  - {kind: pause, at: 50s, for: 45s, nodes: [1]}
  - {kind: slow-election}
workload:
  - {op: put, rate: 0.5, keys: 10, preload: 3s}
  - {op: get, rate: 2, keys: 10, from: 50s}
