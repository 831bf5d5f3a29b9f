# Pops of nearly empty queues arrive late, at servers that have restarted since they answered the retry.
name: late-pops
nodes: 4
placement: slot
crash: process
duration: 1m
node: {grace: 1m}
network: {latency: {model: exponential, mean: 5ms}, duplicate: 0.8}
gossip: {on: true}
faults:
  - {kind: crash, every: 2s, for: 200ms, count: 1}
workload:
  - {op: queue, rate: 15, keys: 30}
heal: 1m
checks: {data: true}
