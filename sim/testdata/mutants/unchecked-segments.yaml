# The ring falls into segments, and checks are too rare to help. Only shortcuts can merge the segments.
name: unchecked-segments
nodes: 5
vnodes: 8
duration: 2s
heal: 10s
node: {heal-interval: 1h}
network: {latency: {model: constant, mean: 1ms}}
faults:
  - {kind: scramble, at: 1s, shape: segments}
checks: {ring: true}
