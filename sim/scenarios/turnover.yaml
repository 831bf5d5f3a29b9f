# scripts/turnover.sh plays this scenario on real servers.
name: turnover
description: A peer-to-peer ring of 20 servers holds 10,000 keys while every server is replaced three times.
preset: chordd
nodes: 20
crash: process
warmup: 30s
duration: 8m30s
node: {peer-to-peer: true}
network: {latency: {model: uniform, min: 500us, max: 10ms}}
disk: {sync-latency: 5ms}
churn:
  - {kind: trace, file: turnover.csv, from: 30s}
workload:
  - {op: put, rate: 10, keys: 10000, preload: 25s, retries: 5}
  - {op: get, rate: 30, keys: 10000, from: 30s, retries: 5}
  - {op: lookup, rate: 2, keys: 10000, from: 30s}
