# Peers lose their network so often that writes reach only some replicas.
name: offline-rough
preset: chordd
nodes: 3
vnodes: 1
duration: 40s
heal: 1m
node: {peer-to-peer: true, work-offline: true}
network: {latency: {model: uniform, min: 2ms, max: 20ms}}
faults:
  - {kind: partition, at: 2s, every: 6s, for: 4s, count: 1}
workload:
  - {op: put, rate: 3, keys: 5}
  - {op: get, rate: 10, keys: 5}
