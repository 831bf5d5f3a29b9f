# Redis commands under every kind of fault. A small ring and frequent faults make it likely that a fault hits the owner
# of a key in the middle of a commit. To run it with many seeds: chordsim seeds commands --count 1000.
name: commands
nodes: 7
placement: slot
node: {successors: 4, grace: 5s, max-value-bytes: 32768} # small values, so that some journals are staged
network: {latency: {model: exponential, mean: 10ms}}
disk: {sync-latency: 2ms}
gossip: {on: true}
duration: 1m
heal: 5m
revive: true # so that keys whose quorum has crashed for good are checked too

churn:
  - {kind: poisson, joins: 0.03, leaves: 0.02, crashes: 0.01, floor: 6}

faults:
  - {kind: crash, every: 12s, for: 3s, count: 1}
  - {kind: crash, every: 1m, for: 8s, count: 2}
  - {kind: pause, every: 15s, for: 800ms, count: 1}
  - {kind: pause, every: 30s, for: 5s, count: 1}
  - {kind: stall, every: 30s, for: 6s, count: 1}
  - {kind: partition, every: 40s, for: 5s, shares: [0.5, 0.5]}
  - {kind: oneway, every: 40s, for: 4s, count: 1}
  - {kind: loss, every: 30s, for: 4s, probability: 0.05}
  - {kind: duplicate, every: 15s, for: 10s, probability: 0.2}
  - {kind: slow, every: 30s, for: 5s, count: 1, factor: 10}
  - {kind: disk, every: 30s, for: 5s, count: 1, factor: 50}
  - {kind: full, every: 20s, for: 3s, count: 2}
  - {kind: clock, every: 30s, for: 15s, count: 2, offset: 200ms, drift: 0.0001}

workload:
  - {op: queue, rate: 4, keys: 1, batch: 2}
  - {op: queue, rate: 2, keys: 1, tagged: true}
  - {op: bank, rate: 4, keys: 2}
  - {op: hash, rate: 1, keys: 1}
  - {op: zset, rate: 0.5, keys: 1, tagged: true}
  - {op: counter, rate: 4, keys: 2, batch: 2}
  - {op: counter, rate: 1, keys: 2, tagged: true}

checks: {every: 10s, data: true}
