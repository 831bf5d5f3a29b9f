description: All neighbors are scrambled again and again while clients read and write.
nodes: 5
vnodes: 8
duration: 40s
heal: 1m
network: {latency: {model: uniform, min: 1ms, max: 3ms}}
workload:
  - {op: put, rate: 20, keys: 40}
  - {op: get, rate: 20, keys: 40}
  - {op: incr, rate: 10, keys: 10}
faults:
  - {kind: scramble, at: 2s, every: 6s}
checks: {every: 1s, ring: true, data: true}
