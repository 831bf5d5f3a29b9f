# The network is split into two halves for five minutes, and later into three parts. Each side forms its own ring. When
# the partition ends, the rings must merge.
name: partition
nodes: 100
duration: 20m
heal: 5m
faults:
  - {kind: partition, at: 2m, for: 5m, shares: [0.5, 0.5]}
  - {kind: partition, at: 12m, for: 3m, shares: [0.6, 0.3, 0.1]}
workload:
  - {op: put, rate: 5, keys: 500, preload: 30s}
  - {op: get, rate: 5, keys: 500}
  - {op: lookup, rate: 5}
checks: {every: 10s, ring: true, data: true}
