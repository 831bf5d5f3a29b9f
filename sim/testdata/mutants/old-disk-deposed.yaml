# n0 and n1 depose n2 while it is paused. Then n0 starts from an old snapshot, and n2 resumes but cannot reach n1. Only
# n1 knows that n2 has been deposed.
nodes: 3
duration: 110s
heal: 2m
node: {tombstone-grace: 20s, repair-interval: 10s, grace: 2m}
network: {latency: {model: uniform, min: 1ms, max: 5ms}}
gossip: {on: true}
workload:
  - {op: put, rate: 1, keys: 100, preload: 5s, until: 10s}
  - {op: delete, rate: 10, keys: 50, from: 15s, until: 25s}
  - {op: put, rate: 10, keys: 100, from: 72s, until: 79s}
  - {op: get, rate: 20, keys: 100, from: 70s}
faults:
  - {kind: pause, at: 70s, for: 12s, nodes: [2]}
  - {kind: crash, at: 80s, for: 20s, nodes: [1]}
  - {kind: rollback, at: 12s, for: 69s, nodes: [0]}
checks: {every: 5s, data: true}
