# Whole replica sets lose power while writes wait for a slow sync. A sync takes much longer than a round trip, so reads
# reach replicas that have a write in memory but not on disk. A read must not return such a write, because the crash
# would lose a value that a client has seen. Writes are rare, so a key whose write was lost is usually read again before
# it is overwritten, which lets the checks notice the loss.
name: crash-during-sync
description: All servers lose power during slow syncs.
nodes: 5
duration: 2m
heal: 2m
node: {successors: 4}
network: {latency: {model: exponential, mean: 2ms}}
gossip: {on: true} # enables near reads, which do not wait for the owner
disk: {sync-latency: 200ms}
faults:
  - {kind: crash, at: 5s, every: 10s, for: 1s, share: 1}
workload:
  - {op: put, rate: 10, keys: 10}
  - {op: get, rate: 100, keys: 10}
