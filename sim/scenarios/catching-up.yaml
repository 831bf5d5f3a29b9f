# A server returns after ten seconds, another one loses its disk, and a fourth one joins. Clients never stop writing, and
# each time, every key must have all its replicas within 20 s. Slow records and small batches make 2,000 keys behave
# like a much larger database.
name: catching-up
description: Servers catch up while clients keep writing.
nodes: 3
duration: 100s
heal: 2m
node: {grace: 2m, batch-records: 32}
network: {latency: {model: uniform, min: 200us, max: 2ms}}
disk: {sync-latency: 1ms, record-latency: 500us}
gossip: {on: true}
workload:
  - {op: put, rate: 250, keys: 2000, preload: 5s, retries: 5}
  - {op: delete, rate: 10, keys: 2000}
  - {op: get, rate: 10, keys: 2000}
faults:
  - {kind: crash, at: 8s, for: 10s, count: 1}
  - {kind: crash, at: 45s, for: 2s, count: 1, return: empty}
churn:
  - {kind: flash-crowd, from: 75s, within: 1s, count: 1}
checks: {every: 5s, data: true, replicated: 20s}
