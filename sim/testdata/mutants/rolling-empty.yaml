# A rolling restart of an in-memory ring.
nodes: 5
vnodes: 2
duration: 1m
heal: 1m
node: {grace: 2m}
network: {latency: {model: uniform, min: 1ms, max: 5ms}}
gossip: {on: true}
workload:
  - {op: put, rate: 2, keys: 100, preload: 5s}
faults:
  - {kind: rolling, at: 10s, for: 45s, return: empty}
checks: {every: 5s, data: true}
