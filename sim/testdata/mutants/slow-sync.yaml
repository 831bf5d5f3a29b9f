# Syncs take much longer than a round trip, so reads meet records that are not on disk yet. Nothing crashes: the check
# looks at what a crash would leave.
name: slow-sync
nodes: 6
duration: 20s
node: {successors: 4}
network: {latency: {model: exponential, mean: 2ms}}
disk: {sync-latency: 100ms}
gossip: {on: true}
workload:
  - {op: put, rate: 5, keys: 5}
  - {op: delete, rate: 1, keys: 5}
  - {op: get, rate: 50, keys: 5}
checks: {every: 1s, data: true}
