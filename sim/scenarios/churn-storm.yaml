# A ring of 5,000 servers runs without churn for a minute. For the next minute, 30 servers crash and 30 new ones join
# every second, which replaces about a third of the ring. The plot of lookup latency shows the storm and the recovery.
name: churn-storm
description: A third of a large ring is replaced within one minute.
nodes: 5000
duration: 4m
series: 5s
churn:
  - {kind: poisson, from: 1m, until: 2m, joins: 30, crashes: 30}
workload:
  - {op: lookup, rate: 200}
