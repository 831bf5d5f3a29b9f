# Tombstones are purged after five minutes. Meanwhile, servers are down or partitioned for two to seven minutes, and
# return with their old data, which includes keys that have since been deleted. No deleted key may reappear, and no
# tombstone may remain at the end.
name: deletes
description: Tombstones are purged while servers are down for short and long periods.
nodes: 16
duration: 45m
heal: 25m
node: {successors: 8, repair-interval: 30s}
gossip: {on: true}
workload:
  - {op: put, rate: 0.5, keys: 200, preload: 30s}
  - {op: delete, rate: 0.5, keys: 200}
  - {op: get, rate: 2, keys: 200}
faults:
  - {kind: crash, at: 1m, for: 2m, every: 2m, count: 1, until: 10m}
  - {kind: crash, at: 2m, for: 6m, count: 1}
  - {kind: partition, at: 14m, for: 6m, count: 3}
  - {kind: crash, at: 24m, for: 2m, every: 4m, count: 1}
  - {kind: crash, at: 25m, for: 7m, every: 8m, count: 1}
checks: {every: 10s, ring: true, lookups: true, data: true}
