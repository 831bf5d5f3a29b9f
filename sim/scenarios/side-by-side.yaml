# For "chordsim run side-by-side --real". The network and the disk resemble those of servers that share one machine.
name: side-by-side
description: A peer-to-peer ring of 20 servers, of which 13 crash and are replaced within 100 seconds.
preset: chordd
nodes: 20
crash: process
warmup: 20s
duration: 2m
node: {peer-to-peer: true}
network: {latency: {model: uniform, min: 500us, max: 10ms}}
disk: {sync-latency: 5ms}
churn:
  - {kind: trace, file: side-by-side.csv, from: 20s}
workload:
  - {op: put, rate: 5, keys: 500, preload: 5s, retries: 5}
  - {op: get, rate: 10, keys: 500, from: 10s, retries: 5}
  - {op: lookup, rate: 5, keys: 500}
