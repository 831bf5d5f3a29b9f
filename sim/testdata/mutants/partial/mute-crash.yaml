# A server cannot make calls, and then crashes. Its neighbors have copied its successor lists meanwhile.
name: mute-crash
nodes: 5
vnodes: 8
placement: slot
node: {grace: 2m}
network: {latency: {model: uniform, min: 200us, max: 2ms}}
duration: 10s
heal: 3m
faults: [{kind: mute, at: 1s, count: 1, crash-after: 5s}]
checks: {every: 10s, data: true, serves: 2s}
