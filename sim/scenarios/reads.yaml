# Batches of reads that bypass the owner, under every kind of fault. The ring is small, so a server is a replica of
# about half of the keys that it reads. To run it with many seeds: chordsim seeds reads --count 1000.
name: reads
nodes: 7
placement: slot
node: {successors: 4, grace: 3s}
network: {latency: {model: exponential, mean: 10ms}}
disk: {sync-latency: 5ms}
gossip: {on: true}
duration: 1m
heal: 5m
revive: true # so that keys whose quorum has crashed for good are checked too

churn:
  - {kind: poisson, joins: 0.1, leaves: 0.05, crashes: 0.02, floor: 6}

faults:
  - {kind: crash, every: 12s, for: 3s, count: 1}
  - {kind: crash, every: 1m, for: 1s, share: 1}
  - {kind: pause, every: 20s, for: 6s, count: 1}
  - {kind: stall, every: 30s, for: 6s, count: 1}
  - {kind: partition, every: 20s, for: 8s, shares: [0.6, 0.4]}
  - {kind: oneway, every: 30s, for: 6s, count: 1}
  - {kind: loss, every: 20s, for: 6s, probability: 0.05}
  - {kind: duplicate, every: 15s, for: 10s, probability: 0.2}
  - {kind: slow, every: 30s, for: 5s, count: 1, factor: 10}
  - {kind: disk, every: 30s, for: 5s, count: 1, factor: 10} # overlapping faults multiply
  - {kind: full, every: 30s, for: 3s, count: 1}
  - {kind: clock, every: 15s, for: 10s, count: 3, offset: 200ms, drift: 0.0001}

workload:
  - {op: get, rate: 48, keys: 12, batch: 6}
  - {op: get, rate: 8, keys: 12}
  - {op: put, rate: 6, keys: 12, retries: 20, timeout: 30s}
  - {op: put, rate: 3, keys: 12, ttl: 1s, retries: 20, timeout: 30s}
  - {op: delete, rate: 1, keys: 12, retries: 20, timeout: 30s}
  - {op: bank, rate: 2, keys: 1}

checks: {every: 10s, data: true}
