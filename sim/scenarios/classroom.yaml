# A ring that is small enough to watch: run it with --record, and open replay.html. The protocol is that of the papers,
# with short successor lists, so lookups need fingers and a wrong pointer lasts until the next stabilization.
name: classroom
preset: paper
nodes: 20
duration: 5m
node: {successors: 3, stabilize-interval: 10s, fix-fingers-interval: 5s}
churn:
  - kind: poisson
    crashes: 0.03 # per second
    off: {mean: 10s} # time until the replacement joins
    return: new
workload:
  - {op: lookup, rate: 1}
