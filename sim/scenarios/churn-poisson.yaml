# Table III of Stoica et al., IEEE/ACM Transactions on Networking 2003, at R = 0.2. In a ring of 1,000 servers, 0.2
# servers join and 0.2 leave gracefully per second. Servers stabilize about every 30 seconds. The paper reports 5 failed
# lookups in 10,000.
name: churn-poisson
nodes: 1000
duration: 1h
warmup: 10m
series: 1m
network:
  latency: {model: exponential, mean: 50ms}
node:
  successors: 20
  stabilize-interval: 30s
  fix-fingers-interval: 30s
  ring-timeout: 500ms
churn:
  - {kind: poisson, joins: 0.2, leaves: 0.2}
workload:
  - {op: lookup, rate: 1}
