# A peer restarts offline. Its clock is slow, but by less than its downtime, so it cannot notice that.
name: peers-slow-clock
preset: chordd
nodes: 3
vnodes: 1
duration: 80s
heal: 1m
node: {peer-to-peer: true, work-offline: true}
network: {latency: {model: uniform, min: 2ms, max: 20ms}}
faults:
  - {kind: crash, at: 5s, for: 15s, nodes: [0]}
  - {kind: clock, at: 6s, for: 70s, offset: -10s, nodes: [0]}
  - {kind: partition, at: 6s, for: 45s, nodes: [0]}
workload:
  - {op: put, rate: 2, keys: 30, ttl: 1m, until: 50s}
  - {op: get, rate: 5, keys: 30}
