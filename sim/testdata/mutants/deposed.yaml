# Owners are paused until they have been replaced, and then serve the reads that have waited for them.
name: deposed
nodes: 5
placement: slot
duration: 1m
network: {latency: {model: exponential, mean: 5ms}}
gossip: {on: true}
faults:
  - {kind: pause, every: 8s, for: 6s, count: 1}
workload:
  - {op: counter, rate: 20, keys: 5}
checks: {data: true}
