# The protocol of the Chord papers under churn, similar to figure 12 of the SIGCOMM 2001 paper. Servers crash at random,
# and a new server replaces each of them, so the ring keeps its size. A lookup fails if it returns a server that has
# crashed. That should happen to a share of about crashes * stabilize-interval / (2 * nodes) of the lookups.
name: paper
preset: paper
nodes: 200
duration: 35m
warmup: 5m
series: 1m
network:
  latency: {model: exponential, mean: 50ms}
churn:
  - kind: poisson
    crashes: 0.1 # per second
    off: {mean: 10s} # time until the replacement joins
    return: new
workload:
  - {op: lookup, rate: 5}
