# A ring that outlives its servers. Each of 100 servers runs with the settings of "chordd --peer-to-peer", crashes for
# good after ten minutes on average, and is replaced by an empty server. Two minutes after the churn, every key must be
# available. To see what the default settings do, run the experiment churn-keys.
name: peer-to-peer
description: Every server of a peer-to-peer ring is replaced about six times in an hour.
preset: chordd
nodes: 100
duration: 1h
heal: 2m
node: {peer-to-peer: true}
churn:
  - {kind: sessions, on: {mean: 10m}, return: new}
workload:
  - {op: put, rate: 2, keys: 2000, preload: 5s, retries: 5}
  - {op: get, rate: 8, keys: 2000, from: 10s, retries: 5}
