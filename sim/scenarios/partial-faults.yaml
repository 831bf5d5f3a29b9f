# Partial network faults in a small ring with the settings of chordd. Even during the faults, every key must be served
# within two seconds through each server that reaches a majority of its replicas. To run it with many seeds and ring
# sizes: chordsim seeds partial-faults --swarm --count 1000.
name: partial-faults
nodes: 5
vnodes: 8
placement: slot
node: {grace: 2m, finger-candidates: 16}
network: {latency: {model: uniform, min: 200us, max: 2ms}}
disk: {sync-latency: 1ms}
gossip: {on: true}
duration: 40s
heal: 5m

faults:
  - {kind: cut, every: 60s, for: 10s, count: 2}
  - {kind: cut, every: 90s, for: 10s, count: 2, one-way: true}
  - {kind: bridge, every: 90s, for: 10s, count: 1}
  - {kind: mute, every: 90s, for: 8s, count: 1}
  - {kind: mute, every: 2m, for: 14s, count: 1, crash-after: 5s}
  - {kind: deaf, every: 90s, for: 8s, count: 1}
  - {kind: partition, every: 2m, for: 6s, count: 2}
  - {kind: pause, every: 2m, for: 5s, count: 1}
  - {kind: crash, every: 2m, for: 6s, count: 1}

workload:
  - {op: put, rate: 3, keys: 12, retries: 5}
  - {op: get, rate: 3, keys: 12}
  - {op: queue, rate: 1, keys: 1}
  - {op: counter, rate: 1, keys: 2}

checks: {every: 10s, ring: true, data: true, serves: 2s}
