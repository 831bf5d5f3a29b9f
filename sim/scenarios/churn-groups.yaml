# Correlated failures among 240 servers in 12 racks. About every ten minutes a rack loses power, which crashes 90% of
# its servers for a few minutes. Replicas are placed in ring order, ignoring racks (zones: true would spread them), so
# two of three replicas sometimes fail together. With write-quorum: 3, a write is acknowledged only when it is on three
# disks.
name: churn-groups
nodes: 240
groups: 12
duration: 1h
heal: 10m
series: 1m
node: {write-quorum: 3}
churn:
  - {kind: groups, interval: 10m, share: 0.9, off: {mean: 3m}}
workload:
  - {op: put, rate: 5, keys: 1000, preload: 1m}
  - {op: get, rate: 10, keys: 1000}
checks: {every: 1m, data: true}
