# Two of four peers are dropped. One of them then meets n0, and later the other meets n1. If half of a replica set could
# continue without most of the peers, the later pair would outrank a ring that has been working meanwhile.
name: offline-rivals
preset: chordd
nodes: 4
vnodes: 1
duration: 480s
heal: 2m
node: {peer-to-peer: true, work-offline: true}
network: {latency: {model: uniform, min: 2ms, max: 20ms}}
faults:
  - {kind: pause, at: 5s, for: 105s, nodes: [3]}
  - {kind: pause, at: 100s, for: 150s, nodes: [2]}
  - {kind: pause, at: 200s, for: 140s, nodes: [3]}
  - {kind: pause, at: 245s, for: 95s, nodes: [1]}
  - {kind: partition, at: 335s, for: 120s, nodes: [1, 3]}
workload:
  - {op: put, rate: 0.3, keys: 5}
  - {op: get, rate: 3, keys: 5}
