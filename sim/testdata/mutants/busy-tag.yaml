# Programs and single operations meet on one hash tag, pushes and pops meet in one turn, and requests arrive twice.
name: busy-tag
nodes: 4
placement: slot
duration: 10s
network: {latency: {model: exponential, mean: 5ms}, duplicate: 0.3}
disk: {sync-latency: 2ms}
gossip: {on: true}
workload:
  - {op: bank, rate: 30, keys: 1}
  - {op: counter, rate: 40, keys: 1, tagged: true}
  - {op: queue, rate: 30, keys: 8, batch: 6}
checks: {data: true}
