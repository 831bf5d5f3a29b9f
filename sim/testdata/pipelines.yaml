# Pipelined writes through every server of a small ring, under faults. The owners are busy enough to hold back their
# messages to the spare replica, and to hold local writes for those that other servers forward.
name: pipelines
nodes: 4
vnodes: 2
placement: slot
node: {successors: 4}
network: {latency: {model: exponential, mean: 15ms}}
disk: {sync-latency: 2ms}
gossip: {on: true}
duration: 8s
heal: 5m

faults:
  - {kind: crash, every: 8s, for: 2s, count: 1}
  - {kind: pause, every: 8s, for: 800ms, count: 1}
  - {kind: cut, every: 8s, for: 2s, count: 2}
  - {kind: loss, every: 8s, for: 1s, probability: 0.02}
  - {kind: duplicate, every: 8s, for: 2s, probability: 0.2}
  - {kind: disk, every: 8s, for: 1s, count: 1, factor: 20}
  - {kind: full, every: 16s, for: 500ms, count: 1}

workload:
  - {op: put, rate: 200, keys: 300, batch: 10, retries: 3}
  - {op: get, rate: 100, keys: 300, batch: 4}
  - {op: counter, rate: 50, keys: 30, batch: 10}
  - {op: bank, rate: 4, keys: 2}

checks: {every: 4s, data: true}
