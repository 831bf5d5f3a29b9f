# The protocol's correctness proof requires more nodes than a successor list has entries, and this ring is smaller than
# that. Servers join and crash at random, crashed servers restart, and a partition splits the ring for two minutes. In
# the end there must be one ideal ring.
name: small-rings
description: Rings smaller than a successor list, with churn and a partition.
nodes: 3
start: join
duration: 10m
heal: 10m
node: {successors: 4}
churn:
  - {kind: poisson, joins: 0.01, crashes: 0.03, off: {mean: 20s}, floor: 1}
workload:
  - {op: lookup, rate: 1}
faults:
  - {kind: partition, at: 4m, for: 2m}
