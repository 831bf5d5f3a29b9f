# One replica is full, so it falls behind while transactions go on. Meanwhile other servers read single keys from the
# replicas, without the owner.
name: one-full
nodes: 5
placement: slot
duration: 10s
network: {latency: {model: exponential, mean: 5ms}}
gossip: {on: true}
faults:
  - {kind: full, nodes: [0]}
workload:
  - {op: bank, rate: 100, keys: 5}
checks: {data: true}
