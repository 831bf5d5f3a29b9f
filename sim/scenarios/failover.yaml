# Servers crash one at a time in the middle of Redis commands, so every key keeps a quorum. The clients of the other
# servers must get all of their replies, from the next owner if necessary, and no command may take effect twice.
name: failover
nodes: 4
vnodes: 2
placement: slot
node: {grace: 1m}
network: {latency: {model: exponential, mean: 10ms}}
disk: {sync-latency: 2ms}
gossip: {on: true}
duration: 1m
heal: 5m

faults:
  - {kind: crash, at: 2s, for: 8s, nodes: [0]}
  - {kind: crash, at: 17s, for: 8s, nodes: [1]}
  - {kind: crash, at: 32s, for: 8s, nodes: [2]}
  - {kind: crash, at: 47s, for: 8s, nodes: [3]}

workload:
  - {op: queue, clients: 2, keys: 1}
  - {op: queue, rate: 5, keys: 1, tagged: true}
  - {op: bank, rate: 10, keys: 2}
  - {op: hash, rate: 1, keys: 1}
  - {op: counter, rate: 10, keys: 2}

checks: {every: 10s, data: true, replies: true}
