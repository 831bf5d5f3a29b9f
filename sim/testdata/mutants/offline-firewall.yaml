# Three of eight peers are behind a firewall that rejects connections. They have copies of only some keys.
name: offline-firewall
preset: chordd
nodes: 8
vnodes: 1
duration: 55s
heal: 1m
node: {peer-to-peer: true, work-offline: true}
network: {latency: {model: uniform, min: 2ms, max: 20ms}}
faults:
  - {kind: reject, at: 25s, for: 25s, nodes: [0, 1, 2]}
workload:
  - {op: put, rate: 1, keys: 30, preload: 3s}
  - {op: get, rate: 5, keys: 30}
