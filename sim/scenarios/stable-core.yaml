# Of 20 servers, five never fail. The others have log-normal sessions, and return with their disks after a minute on
# average. From the start, as many of them are down as in the steady state.
name: stable-core
description: A quarter of the servers stay up, while the others come and go.
nodes: 20
warmup: 3m
duration: 13m
churn:
  - {kind: sessions, from: 10s, stable: 0.25, absent: steady, on: {kind: lognormal, shape: 1, mean: 5m}, off: {mean: 1m}}
workload:
  - {op: put, rate: 1, keys: 200, preload: 5s}
  - {op: get, rate: 4, keys: 200, from: 10s}
