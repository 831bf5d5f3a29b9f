# Random crashes and corrupt blocks while a ring is first filled, when a returning server lacks most keys.
name: corruption-early
nodes: 3
duration: 25s
heal: 3m
network: {latency: {model: uniform, min: 1ms, max: 5ms}}
workload:
  - {op: put, rate: 10, keys: 1000}
faults:
  - {kind: corrupt, every: 4s, count: 1}
  - {kind: crash, every: 8s, for: 10s, count: 1}
checks: {every: 5s, data: true}
