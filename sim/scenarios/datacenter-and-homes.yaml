# Two classes of servers in one ring. Six servers in two datacenters never fail. The home peers have slow uplinks, come
# and go, and issue four fifths of the requests. The totals are also given for each class.
name: datacenter-and-homes
description: Datacenter servers and home peers share one ring.
preset: chordd
nodes: 30
vnodes: 2
warmup: 30s
duration: 5m
node: {peer-to-peer: true}
network: {latency: {model: matrix, file: five-regions.csv}}
classes:
  - {name: datacenter, count: 6, sites: [north, east]}
  - {name: home, sites: [south, west, island], bandwidth: 125000}
churn:
  - {kind: sessions, class: home, on: {kind: weibull, shape: 0.6, mean: 10m}, off: {mean: 2m}, absent: steady, leave: 0.5}
workload:
  - {op: put, class: datacenter, rate: 1, keys: 200, value-bytes: 2000, preload: 10s}
  - {op: get, class: home, rate: 3, keys: 200, from: 15s}
  - {op: lookup, class: datacenter, rate: 1}
  - {op: lookup, class: home, rate: 5}
