# How churn affects clients. Each of 100 servers on an Internet-like network crashes after 20 minutes on average, and
# restarts with its disk after five minutes on average. Reads and writes use a quorum of two. In the totals, gets_stale
# is the share of reads that missed a write acknowledged before they started.
name: churn-data
nodes: 100
duration: 1h
warmup: 5m
series: 1m
node: {grace: 10m} # longer than the mean downtime
network: {latency: {model: internet}}
gossip: {on: true}
churn:
  - kind: sessions
    on: {mean: 20m}
    off: {mean: 5m}
    absent: 0.2
workload:
  - {op: put, rate: 10, keys: 500, preload: 1m, retries: 5}
  - {op: get, rate: 40, keys: 500, from: 1m}
checks: {every: 1m, data: true}
