# Two pairs of servers reach each other only through the fifth server.
name: bridge
nodes: 5
vnodes: 8
placement: slot
node: {grace: 2m}
network: {latency: {model: uniform, min: 200us, max: 2ms}}
duration: 10s
heal: 3m
faults: [{kind: bridge, at: 1s, for: 6s, count: 1}]
checks: {every: 10s, data: true, serves: 2s}
