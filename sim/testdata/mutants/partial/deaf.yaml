# A server makes calls, but cannot receive any.
name: deaf
nodes: 5
vnodes: 8
placement: slot
node: {grace: 2m}
network: {latency: {model: uniform, min: 200us, max: 2ms}}
duration: 10s
heal: 3m
faults: [{kind: deaf, at: 1s, for: 6s, count: 1}]
checks: {every: 10s, data: true, serves: 2s}
