# A server loses its keys and regains them while it runs programs on them. The timeout outlasts the stall, because
# the owner would otherwise reject the commit for its deadline.
name: regained
nodes: 4
placement: slot
duration: 30s
network: {latency: {model: exponential, mean: 5ms}}
gossip: {on: true}
faults:
  - {kind: stall, at: 2s, for: 25s, nodes: [0]}
  - {kind: partition, at: 4s, for: 10s, nodes: [0]}
workload:
  - {op: bank, rate: 15, keys: 8, timeout: 30s}
checks: {data: true}
