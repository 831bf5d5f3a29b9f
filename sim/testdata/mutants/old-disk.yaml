# A server starts from a snapshot that has keys whose tombstones have been purged since.
nodes: 3
duration: 80s
heal: 2m
node: {tombstone-grace: 20s, repair-interval: 10s}
network: {latency: {model: uniform, min: 1ms, max: 5ms}}
gossip: {on: true}
workload:
  - {op: put, rate: 1, keys: 50, preload: 5s, until: 10s}
  - {op: delete, rate: 5, keys: 50, from: 15s, until: 25s}
  - {op: get, rate: 10, keys: 50, from: 60s}
faults:
  - {kind: rollback, at: 12s, for: 58s, nodes: [0]}
checks: {every: 5s, data: true}
