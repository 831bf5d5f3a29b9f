# Values expire while they are read at every server, and one server's clock is ahead.
name: skewed-expiry
nodes: 3
duration: 15s
network: {latency: {model: exponential, mean: 2ms}}
faults:
  - {kind: clock, nodes: [0], offset: 300ms}
workload:
  - {op: put, rate: 2, keys: 6, ttl: 1s}
  - {op: get, rate: 300, keys: 6, batch: 3}
checks: {data: true}
