# Peers that come back. The whole ring turns off at night, and starts again in another order. During the day, single
# peers stop, sleep or lose their network. At the end all disks are back, and every key must become available without
# an operator. To run it with 2 to 12 peers: chordsim seeds returning-peers --swarm --count 100.
# The peers of the odd seeds then work offline.
name: returning-peers
description: Peers stop, sleep and turn off for the night, and all return with their disks.
preset: chordd
nodes: 6
vnodes: 2
ids: random # more varied, and quicker in a search over many seeds
duration: 6m
heal: 3m
node: {peer-to-peer: true}
network: {latency: {model: uniform, min: 2ms, max: 20ms}}
churn:
  - {kind: nights, from: 20s, on: {kind: weibull, shape: 2, mean: 1m}, off: {mean: 10s}, within: 45s, leave: 0.7}
  - {kind: sessions, from: 20s, on: {mean: 5m}, off: {mean: 40s}, leave: 0.5}
faults:
  - {kind: pause, at: 20s, every: 4m, for: 25s, count: 1}
  - {kind: partition, at: 20s, every: 4m, for: 25s, count: 1}
  - {kind: reject, at: 20s, every: 4m, for: 25s, count: 1}
  - {kind: pause, at: 20s, every: 3m, for: 90s, count: 1} # long enough for the replica sets to change twice
  - {kind: pause, at: 55s, every: 3m, for: 60s, count: 1}
workload: # Most keys are rarely written, because a later write would hide a loss.
  - {op: put, rate: 0.5, keys: 150, from: 3s, preload: 10s}
  - {op: put, rate: 0.1, keys: 150, ttl: 30s}
  - {op: put, rate: 0.1, keys: 150, ttl: 1h}
  - {op: put, rate: 1, keys: 1} # overwritten many times while a peer is away
  - {op: delete, rate: 0.2, keys: 150}
  - {op: get, rate: 0.5, keys: 150}
  - {op: hash, rate: 10, keys: 2, from: 3s, until: 18s} # fills the hashes until they have pages
  - {op: hash, rate: 0.2, keys: 2}
