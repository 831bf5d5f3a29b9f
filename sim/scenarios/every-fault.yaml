# A template to copy from: a sequence of faults that shows the kinds of fault and the ways to select servers.
name: every-fault
nodes: 40
groups: 4
duration: 20m
heal: 5m
disk: {sync-latency: 2ms} # how long a synced write takes
faults:
  - {kind: crash, at: 1m, for: 1m, nodes: [3, 7]} # these two servers
  - {kind: pause, at: 3m, for: 10s, count: 4} # four random servers
  - {kind: slow, at: 5m, for: 1m, share: 0.25, factor: 10} # a random quarter
  - {kind: oneway, at: 7m, for: 20s, group: 2} # a whole group can receive but not send
  - {kind: partition, at: 9m, for: 1m, group: 3} # one group is isolated
  - {kind: partition, at: 11m, for: 1m, shares: [0.4, 0.3, 0.3]} # three random sides
  - {kind: loss, at: 13m, for: 1m, probability: 0.1}
  - {kind: duplicate, at: 15m, for: 1m, probability: 0.5}
  - {kind: full, at: 16m, for: 1m, share: 0.25} # full disks
  - {kind: clock, at: 17m, for: 2m, count: 5, offset: 300ms, drift: 0.001}
workload:
  - {op: put, rate: 3, keys: 100, preload: 20s}
  - {op: get, rate: 5, keys: 100}
  - {op: delete, rate: 0.2, keys: 100}
  - {op: cas, rate: 1, keys: 100, retries: 5}
  - {op: incr, rate: 1, keys: 10, retries: 5}
  - {op: lookup, rate: 3}
checks: {every: 10s, ring: true, lookups: true, data: true}
