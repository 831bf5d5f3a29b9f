# p2psim's benchmark (Li et al., INFOCOM 2005), for comparing the two simulators. About half of 1,024 servers are up at
# a time. Uptime and downtime are exponentially distributed with a mean of one hour, and a crashed server returns with a
# new identity. Each server looks up a random identifier every 10 minutes on average. Stabilization and finger updates
# run every 36 s; the paper tests 18 s to 19 min. Detection of split rings, which p2psim lacks, stays enabled.
name: p2psim
nodes: 1024
duration: 6h
warmup: 3h # only the second half is measured
series: 5m
node:
  stabilize-interval: 36s
  fix-fingers-interval: 36s
  replicas: 1
churn:
  - kind: sessions
    on: {mean: 1h}
    off: {mean: 1h}
    absent: 0.5 # half start down, as in the steady state
    return: new
workload:
  - {op: lookup, rate: 0.00167, per: node, timeout: 4s, retries: 100}
