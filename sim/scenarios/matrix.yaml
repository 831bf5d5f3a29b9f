# Latencies from a file: five-regions.csv has the round-trip times between five sites. Servers are assigned to sites and
# to groups round-robin, so groups: 5 makes each site a group that can fail as a whole. Here the last site is
# partitioned from the others for two minutes.
name: matrix
nodes: 60
groups: 5
duration: 10m
heal: 3m
network:
  latency: {model: matrix, file: five-regions.csv}
faults:
  - {kind: partition, at: 3m, for: 2m, group: 5}
workload:
  - {op: lookup, rate: 5}
  - {op: put, rate: 2, keys: 100, preload: 20s}
  - {op: get, rate: 2, keys: 100}
