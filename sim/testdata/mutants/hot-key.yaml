# A few keys are read while they are written, over links of very different length. The writes end before a quorum has
# them, so the reads must commit what they return.
name: hot-key
nodes: 12
duration: 1m
node: {successors: 8}
network: {latency: {model: exponential, mean: 20ms}}
workload:
  - {op: put, rate: 5, keys: 3, level: one}
  - {op: get, rate: 20, keys: 3}
checks: {every: 1s, ring: true, lookups: true, data: true}
