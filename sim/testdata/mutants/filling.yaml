# Stores fill up between a journal and its keys, and the refusal is sometimes lost on the way to the client.
name: filling
nodes: 5
placement: slot
duration: 15s
network: {latency: {model: exponential, mean: 5ms}, loss: 0.05}
disk: {sync-latency: 10ms}
gossip: {on: true}
faults:
  - {kind: full, every: 200ms, for: 50ms, share: 1}
workload:
  - {op: bank, rate: 50, keys: 30}
checks: {data: true}
