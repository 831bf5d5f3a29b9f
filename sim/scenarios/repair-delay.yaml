# Durability against the repair delay, which is node.grace. Servers crash for good, and empty ones replace them. A key
# becomes unavailable if a second replica crashes before the first has been replaced, and is lost with the third.
name: repair-delay
description: Servers lose their disks, and repair waits for a fixed time.
nodes: 20
duration: 40m
crash: process
node: {grace: 2m, fixed-grace: true, stabilize-interval: 5s, fix-fingers-interval: 30s}
network: {latency: {model: constant, mean: 5ms}}
churn:
  - {kind: sessions, from: 10s, on: {mean: 1h}, return: new}
workload:
  - {op: put, rate: 1, keys: 300, preload: 5s, until: 10s}
