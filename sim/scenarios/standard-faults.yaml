# The standard fault test. For 30 minutes, servers crash, restart, hang and slow down, messages are lost, and the
# network is partitioned, while clients read and write. Within five minutes after the faults end, the ring must be
# ideal, every key must be on exactly its replicas, and every acknowledged write must be readable. To run it with many
# seeds: chordsim seeds --count 1000.
name: standard-faults
nodes: 50
groups: 5
placement: slot
node: {grace: 1m}
duration: 30m
heal: 5m
revive: true # so that keys whose quorum has crashed for good are checked too
series: 1m

churn:
  # Permanent joins, leaves and crashes.
  - {kind: poisson, joins: 0.005, leaves: 0.003, crashes: 0.002, floor: 30}

faults:
  # About once a minute a machine crashes. It restarts with its disk after 20 seconds (within the grace period) or
  # after two minutes.
  - {kind: crash, every: 90s, for: 20s, count: 1}
  - {kind: crash, every: 3m, for: 2m, count: 1}
  # Pauses that are shorter and longer than failure detection takes.
  - {kind: pause, every: 2m, for: 800ms, count: 2}
  - {kind: pause, every: 5m, for: 15s, count: 1}
  # Even, uneven and one-way partitions.
  - {kind: partition, every: 10m, for: 30s, shares: [0.5, 0.5]}
  - {kind: partition, every: 8m, for: 20s, share: 0.1}
  - {kind: oneway, every: 8m, for: 15s, count: 1}
  # Periods of message loss, duplication and high latency.
  - {kind: loss, every: 6m, for: 30s, probability: 0.05}
  - {kind: duplicate, every: 6m, for: 1m, probability: 0.1}
  - {kind: slow, every: 5m, for: 30s, share: 0.2, factor: 5}
  # Writes that are delivered long after their senders gave up.
  - {kind: late, every: 5m, for: 1m, probability: 0.05}
  # Clock skew within the tolerated limit.
  - {kind: clock, every: 10m, for: 2m, count: 3, offset: 200ms, drift: 0.0001}

workload:
  - {op: put, rate: 2, keys: 200, preload: 20s}
  - {op: get, rate: 2, keys: 200, distribution: zipf}
  - {op: get, rate: 2, keys: 200, distribution: zipf, batch: 4}
  - {op: delete, rate: 0.2, keys: 200}
  - {op: lookup, rate: 2}
  # Redis commands. The scenario "commands" concentrates on these.
  - {op: queue, rate: 0.3, keys: 2, batch: 2}
  - {op: queue, rate: 0.1, keys: 2, tagged: true}
  - {op: bank, rate: 0.3, keys: 2}
  - {op: hash, rate: 0.05, keys: 1}
  - {op: counter, rate: 0.3, keys: 2}

checks: {every: 10s, ring: true, lookups: true, data: true}
