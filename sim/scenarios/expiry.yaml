# Keys have TTLs of seconds or minutes. Some servers are down for longer than the TTLs, and clocks differ by 400 ms.
# When a value expires, the older value that it overwrote must not reappear. No key may expire too early or too late,
# and no expired record may remain at the end.
name: expiry
description: Keys expire while servers are down and clocks are skewed.
nodes: 16
duration: 40m
heal: 25m
node: {successors: 8, tombstone-grace: 8m, repair-interval: 30s}
gossip: {on: true}
workload:
  - {op: put, rate: 0.5, keys: 200, preload: 30s}
  - {op: put, rate: 1, keys: 200, ttl: 10s}
  - {op: put, rate: 0.5, keys: 200, ttl: 3m}
  - {op: put, rate: 0.2, keys: 200, ttl: 12m}
  - {op: touch, rate: 0.5, keys: 200, ttl: 1m}
  - {op: cas, rate: 0.2, keys: 200}
  - {op: delete, rate: 0.2, keys: 200}
  - {op: get, rate: 3, keys: 200}
  - {op: get, rate: 1, keys: 200, level: one}
faults:
  - {kind: clock, offset: 200ms, share: 0.3}
  - {kind: clock, offset: -200ms, nodes: [0, 5, 9]}
  - {kind: crash, at: 1m, for: 2m, every: 2m, count: 1, until: 10m}
  - {kind: crash, at: 2m, for: 6m, count: 1}
  - {kind: partition, at: 14m, for: 6m, count: 3}
  - {kind: crash, at: 24m, for: 2m, every: 4m, count: 1}
  - {kind: crash, at: 25m, for: 7m, every: 8m, count: 1}
checks: {every: 10s, ring: true, lookups: true, data: true}
