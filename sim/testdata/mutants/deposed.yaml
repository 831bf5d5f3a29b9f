# An owner is isolated and replaced, while its own clients keep reading. Writes are rare, because a failed write would
# tell the owner that it has lost its quorum.
name: deposed
nodes: 8
placement: slot
duration: 30s
network: {latency: {model: exponential, mean: 5ms}}
faults:
  - {kind: partition, at: 10s, count: 3}
workload:
  - {op: counter, rate: 2, keys: 4}
  - {op: counter, rate: 20, keys: 4, read-only: true}
checks: {data: true}
