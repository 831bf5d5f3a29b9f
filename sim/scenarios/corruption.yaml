# Disks develop corrupt blocks, mostly while a server fails or returns. A write that is intact on any replica must
# survive, and no read may return an older value. After the faults, a key range with an intact quorum must heal by
# itself, and "chord recover" must bring the others back.
name: corruption
description: Disks develop corrupt blocks while servers crash and catch up.
nodes: 3
vnodes: 2
duration: 90s
heal: 3m
node: {tombstone-grace: 30s, repair-interval: 10s, grace: 20s, batch-records: 32}
network: {latency: {model: uniform, min: 1ms, max: 5ms}}
disk: {sync-latency: 2ms}
gossip: {on: true}
workload:
  - {op: put, rate: 10, keys: 100}
  - {op: delete, rate: 1, keys: 100}
  - {op: get, rate: 30, keys: 100}
faults:
  - {kind: corrupt, every: 10s, count: 1}
  - {kind: corrupt, every: 20s, count: 1}
  - {kind: crash, every: 20s, for: 10s, count: 1}
  - {kind: crash, every: 30s, for: 2s, count: 1}
  - {kind: partition, every: 45s, for: 5s, count: 1}
  - {kind: pause, every: 45s, for: 3s, count: 1}
  - {kind: full, every: 90s, for: 5s, count: 1}
checks: {every: 5s, data: true}
