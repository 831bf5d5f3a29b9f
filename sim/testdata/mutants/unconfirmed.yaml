# Messages are lost, so that a delete reaches two replicas of three. Repair is slow, so the tombstone is due to be purged
# before the third replica is compared with the others.
name: unconfirmed
nodes: 4
duration: 2m
heal: 10m
node: {tombstone-grace: 20s, repair-interval: 3m, settle-delay: 1m}
gossip: {on: true}
workload:
  - {op: put, rate: 1, keys: 200, preload: 10s, until: 20s}
  - {op: delete, rate: 10, keys: 200, from: 30s, until: 45s}
faults:
  - {kind: loss, at: 30s, for: 15s, probability: 0.1}
checks: {every: 1s, ring: true, lookups: true, data: true}
