# Half of the servers form a second ring. With one virtual node each and no gossip, only checks can merge the rings.
name: two-sides
nodes: 12
duration: 2s
heal: 5s
network: {latency: {model: constant, mean: 1ms}}
faults:
  - {kind: scramble, at: 1s, shape: sides}
checks: {ring: true}
