# Heavy-tailed sessions, p2psim's second benchmark. Session lengths are Pareto-distributed with shape 1 and a minimum of
# 30 minutes, so the median is one hour and the mean is infinite. A crashed server is replaced immediately by a new one
# with an empty disk.
name: churn-pareto
nodes: 500
duration: 4h
warmup: 1h
series: 5m
node: {stabilize-interval: 30s, fix-fingers-interval: 30s}
churn:
  - kind: sessions
    on: {kind: pareto, shape: 1, scale: 30m}
    return: new
workload:
  - {op: lookup, rate: 1}
