# Counters on different owners change many times between the moments at which their owners pause for a snapshot.
name: snapshots
nodes: 5
placement: slot
duration: 10s
network: {latency: {model: exponential, mean: 2ms}}
disk: {sync-latency: 1ms}
workload:
  - {op: counter, rate: 100, keys: 6}
  - {op: bank, rate: 20, keys: 2}
  - {op: snapshot, clients: 1, keys: 1}
checks: {data: true}
