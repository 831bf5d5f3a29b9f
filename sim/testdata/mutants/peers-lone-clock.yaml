# One of two peers often hands off its data. The other one's clock jumps ahead now and then, also while it is alone.
name: peers-lone-clock
preset: chordd
nodes: 2
vnodes: 1
duration: 2m
heal: 1m
node: {peer-to-peer: true, work-offline: true}
network: {latency: {model: uniform, min: 2ms, max: 20ms}}
churn:
  - {kind: sessions, from: 10s, on: {mean: 15s}, off: {mean: 30s}, stable: 0.5, leave: 1}
faults:
  - {kind: clock, at: 30s, for: 20s, offset: 2h, nodes: [0]}
  - {kind: clock, at: 70s, for: 20s, offset: 3h, nodes: [0]}
workload:
  - {op: put, rate: 2, keys: 20, ttl: 1h, until: 10s}
  - {op: get, rate: 2, keys: 20}
