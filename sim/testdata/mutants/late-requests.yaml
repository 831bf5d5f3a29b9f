name: late-requests
description: Writes of every kind arrive long after their senders gave up, while clocks differ and owners change.
nodes: 7
placement: slot
duration: 90s
network: {latency: {model: uniform, min: 1ms, max: 10ms}}
faults:
  - {kind: late, probability: 0.1}
  - {kind: clock, nodes: [0, 3], offset: 240ms}
  - {kind: clock, nodes: [1, 4], offset: -240ms}
  - {kind: crash, every: 20s, for: 3s, count: 1}
workload:
  - {op: put, rate: 4, keys: 6, timeout: 4500ms, retries: 5}
  - {op: put, rate: 4, keys: 6, timeout: 4500ms, retries: 5, batch: 4}
  - {op: delete, rate: 1, keys: 6, timeout: 4500ms}
  - {op: incr, rate: 4, keys: 2, timeout: 4500ms, retries: 5}
  - {op: cas, rate: 1, keys: 6, timeout: 4500ms}
  - {op: get, rate: 8, keys: 6}
  - {op: queue, rate: 4, keys: 1, timeout: 4500ms}
checks: {data: true}
