# One link is cut.
name: cut
nodes: 5
vnodes: 8
placement: slot
node: {grace: 2m}
network: {latency: {model: uniform, min: 200us, max: 2ms}}
duration: 10s
heal: 3m
faults: [{kind: cut, at: 1s, for: 6s, count: 2}]
checks: {every: 10s, data: true, serves: 2s}
