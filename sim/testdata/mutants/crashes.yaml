# Processes crash for good: what they had has to be copied again from the others.
name: crashes
nodes: 16
duration: 1m
heal: 1m
revive: true # so that keys whose quorum has crashed for good are checked too
node: {successors: 8}
churn:
  - {kind: poisson, from: 10s, crashes: 0.05, floor: 12}
workload:
  - {op: put, rate: 2, keys: 50, preload: 5s}
  - {op: get, rate: 5, keys: 50}
checks: {every: 1s, ring: true, lookups: true, data: true}
