apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "chord.name" . }}
  labels: {{ include "chord.labels" . }}
spec:
  maxUnavailable: 1 # keeps a quorum while nodes are drained
  selector:
    matchLabels: {{ include "chord.labels" . }}
