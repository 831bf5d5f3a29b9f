name: late-in-paused
description: Writes wait in the queue of a paused server until long after their senders gave up.
nodes: 7
duration: 90s
network: {latency: {model: uniform, min: 1ms, max: 10ms}}
node: {replicas: 1} # so that the paused server is still the owner when it resumes
faults:
  - {kind: pause, every: 20s, for: 8s, count: 1}
workload:
  - {op: put, rate: 20, keys: 20, timeout: 2s}
  - {op: incr, rate: 10, keys: 10, timeout: 2s, batch: 2}
checks: {data: true}
