# A ring of 200 servers. About every 20 seconds one server crashes and another joins. Do lookups still find the owner?
name: first
nodes: 200
duration: 5m
churn:
  - kind: poisson
    joins: 0.05 # per second
    crashes: 0.05
workload:
  - {op: lookup, rate: 10}
