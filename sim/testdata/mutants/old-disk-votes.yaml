# Only n0 and n1 have the latest writes. Then n1 crashes, and n0 starts from an old snapshot. The keys must stay
# unavailable until n1 is back.
nodes: 3
duration: 110s
heal: 2m
node: {tombstone-grace: 20s, repair-interval: 10s, grace: 2m}
network: {latency: {model: uniform, min: 1ms, max: 5ms}}
gossip: {on: true}
workload:
  - {op: put, rate: 1, keys: 100, preload: 5s, until: 10s}
  - {op: delete, rate: 10, keys: 50, from: 15s, until: 25s}
  - {op: delete, rate: 10, keys: 100, from: 72s, until: 79s}
  - {op: get, rate: 20, keys: 100, from: 70s}
faults:
  - {kind: crash, at: 60s, for: 2s, nodes: [2]} # so that owners change after the purge
  - {kind: crash, at: 70s, for: 12s, nodes: [2]}
  - {kind: crash, at: 80s, for: 20s, nodes: [1]}
  - {kind: rollback, at: 12s, for: 69s, nodes: [0]}
checks: {every: 5s, data: true}
