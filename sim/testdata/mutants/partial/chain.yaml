# The servers form a chain, so its ends are three bridges apart.
name: chain
nodes: 5
vnodes: 8
placement: slot
node: {grace: 2m}
network: {latency: {model: uniform, min: 200us, max: 2ms}}
duration: 10s
heal: 3m
faults:
  - {kind: cut, at: 1s, for: 6s, nodes: [0, 2, 4]}
  - {kind: cut, at: 1s, for: 6s, nodes: [0, 3]}
  - {kind: cut, at: 1s, for: 6s, nodes: [1, 3]}
  - {kind: cut, at: 1s, for: 6s, nodes: [1, 4]}
checks: {every: 10s, data: true, serves: 2s}
