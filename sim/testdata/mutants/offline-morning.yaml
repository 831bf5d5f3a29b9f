# One of four peers sleeps through the evening's writes. It wakes after two others have fallen asleep.
name: offline-morning
preset: chordd
nodes: 4
vnodes: 1
duration: 170s
heal: 1m
node: {peer-to-peer: true, work-offline: true}
network: {latency: {model: uniform, min: 2ms, max: 20ms}}
faults:
  - {kind: pause, at: 5s, for: 60s, nodes: [0]}
  - {kind: pause, at: 60s, nodes: [2, 3]}
workload:
  - {op: put, rate: 0.5, keys: 20, preload: 3s}
