# With gossip, every server knows the members of the ring, so a lookup takes one hop. One membership change in ten also
# causes a live server to be reported dead, and one update in ten arrives 30 seconds late. These faults cost extra RPCs,
# but no lookup may return a wrong node.
name: gossip
description: One-hop lookups under churn, with false and late gossip.
nodes: 200
duration: 30m
warmup: 1m
churn:
  - kind: sessions
    on:  {mean: 20m}
    off: {mean: 1m}
    return: new
gossip:
  on: true
  wrong: 0.1
  late: 0.1
  late-by: 30s
workload:
  - {op: lookup, rate: 20}
checks:
  every: 10s
  ring: true
  lookups: true
