# Servers return without their latest data. Some start from disk snapshots that are older than the last purge of
# tombstones, and some have lost their disks. At the end, all servers are restarted in turn with empty disks, as in a
# rolling restart of an in-memory ring. No deleted key may reappear, and no key may lose its quorum.
name: returning
description: Servers return with old disk snapshots or with empty disks.
nodes: 5
vnodes: 8
duration: 8m
heal: 3m
node: {tombstone-grace: 30s, repair-interval: 10s, grace: 2m}
network: {latency: {model: uniform, min: 1ms, max: 5ms}}
gossip: {on: true}
workload:
  - {op: put, rate: 1, keys: 200, preload: 10s}
  - {op: delete, rate: 1, keys: 200}
  - {op: get, rate: 4, keys: 200}
faults:
  - {kind: rollback, at: 15s, every: 40s, for: 80s, until: 5m, count: 1}
  - {kind: crash, every: 1m, for: 5s, until: 6m, count: 1}
  - {kind: partition, every: 2m, for: 10s, until: 6m, count: 1}
  - {kind: crash, at: 3m, for: 2s, count: 1, return: empty}
  - {kind: rolling, at: 7m, for: 50s, return: empty}
checks: {every: 5s, ring: true, lookups: true, data: true}
