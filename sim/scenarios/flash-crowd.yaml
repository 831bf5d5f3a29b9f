# 200 servers join a ring of 100 within ten seconds, and leave or crash a few minutes later.
name: flash-crowd
nodes: 100
duration: 15m
heal: 5m
revive: true # so that keys whose quorum has crashed for good are checked too
churn:
  - kind: flash-crowd
    from: 2m
    count: 200
    within: 10s
    stay: {kind: weibull, shape: 2, mean: 5m}
    leave: 0.5
workload:
  - {op: lookup, rate: 20}
  - {op: put, rate: 2, keys: 200, preload: 30s}
  - {op: get, rate: 5, keys: 200, distribution: zipf}
