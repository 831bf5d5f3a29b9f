# Recorded churn: trace.csv lists when each server joins, leaves or crashes.
name: trace
nodes: 24
duration: 10m
heal: 2m
node: {successors: 8}
churn:
  - {kind: trace, file: trace.csv}
workload:
  - {op: lookup, rate: 5}
