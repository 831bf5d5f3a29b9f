# The classic benchmark for DHTs under churn (Li et al., INFOCOM 2005). Each of 1,024 servers alternates between uptime
# and downtime, both exponentially distributed with a mean of one hour. Servers crash, and restart at the same ring
# position. Lookups start after the first hour.
name: churn-exponential
nodes: 1024
duration: 6h
warmup: 1h
series: 5m
node:
  stabilize-interval: 30s
  fix-fingers-interval: 30s
  replicas: 1
churn:
  - kind: sessions
    on: {mean: 1h}
    off: {mean: 1h}
    absent: 0.5 # half start down, as in the steady state
workload:
  # Each server makes one lookup every 10 minutes on average.
  - {op: lookup, rate: 0.00167, per: node, from: 1h}
