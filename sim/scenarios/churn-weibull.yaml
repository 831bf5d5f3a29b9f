# Session lengths as measured in the KAD network (Steiner et al. 2009, Stutzbach and Rejaie 2006). They are
# Weibull-distributed with shape 0.5, so most are short and a few are very long: the mean is 10,000 seconds and the
# median is 40 minutes. 30% of the sessions end with a graceful leave.
name: churn-weibull
nodes: 500
duration: 2h
warmup: 30m
series: 2m
node: {stabilize-interval: 10s, fix-fingers-interval: 30s}
churn:
  - kind: sessions
    on: {kind: weibull, shape: 0.5, scale: 5000s}
    off: {kind: weibull, shape: 0.5, scale: 5000s}
    absent: 0.5
    leave: 0.3
workload:
  - {op: lookup, rate: 1}
