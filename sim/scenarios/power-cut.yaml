# All servers crash at once, five times, and restart ten seconds later. 3% of the messages are lost, so many writes are
# on only two of their three replicas. No read may miss an acknowledged write (gets_stale in the totals), even if the
# servers that have the write rejoin last.
name: power-cut
nodes: 12
node: {grace: 10m} # longer than any outage here
gossip: {on: true}
duration: 12m
heal: 5m
network: {loss: 0.03}
faults:
  - {kind: crash, at: 1m, for: 10s, share: 1}
  - {kind: crash, at: 3m, for: 10s, share: 1}
  - {kind: crash, at: 5m, for: 10s, share: 1}
  - {kind: crash, at: 7m, for: 10s, share: 1}
  - {kind: crash, at: 9m, for: 10s, share: 1}
workload:
  - {op: put, rate: 30, keys: 300, preload: 20s}
  - {op: get, rate: 150, keys: 300, from: 20s}
  - {op: incr, rate: 10, keys: 10, retries: 5}
checks: {every: 10s, data: true}
