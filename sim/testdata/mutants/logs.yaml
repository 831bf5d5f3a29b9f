# Collections collect logs, with and without a busy journal on their hash tag, while single gets read their heads.
name: logs
nodes: 4
placement: slot
duration: 3s
network: {latency: {model: exponential, mean: 2ms}}
gossip: {on: true}
workload:
  - {op: hash, rate: 20, keys: 1}
  - {op: zset, rate: 60, keys: 1, tagged: true}
  - {op: bank, rate: 100, keys: 1}
checks: {data: true}
