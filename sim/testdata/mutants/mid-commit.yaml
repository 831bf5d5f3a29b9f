# Servers crash so often that some die between the batches of a transaction, whether its journal is staged or not.
name: mid-commit
nodes: 3
vnodes: 2
placement: slot
crash: process
duration: 10s
node: {grace: 1m, max-value-bytes: 32768}
network: {latency: {model: uniform, min: 5ms, max: 15ms}}
gossip: {on: true}
faults:
  - {kind: crash, every: 1s, for: 200ms, count: 1}
workload:
  - {op: bank, rate: 60, keys: 10}
heal: 1m
checks: {data: true}
