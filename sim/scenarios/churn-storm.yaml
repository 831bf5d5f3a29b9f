# A ring of 1,000 servers runs without churn for a minute. For the next minute, six servers crash and six new ones join
# every second, which replaces about a third of the ring. The totals of the operations cover only that minute.
# The plot of the keys also shows the recovery. Unlike in chordd, gossip is off, and each server has one virtual node.
# To see what the storm does to the keys with three replicas and no giving up, remove the section "node".
name: churn-storm
description: A third of a large ring is replaced within one minute.
nodes: 1000
warmup: 1m
duration: 4m
series: 5s
node: {peer-to-peer: true}
churn:
  - {kind: poisson, from: 1m, until: 2m, joins: 6, crashes: 6}
workload:
  - {op: lookup, rate: 200, until: 2m}
  - {op: put, rate: 10, keys: 2000, preload: 20s, until: 2m, retries: 5}
  - {op: get, rate: 40, keys: 2000, from: 30s, until: 2m, retries: 5}
