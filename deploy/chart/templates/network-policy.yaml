{{- if .Values.networkPolicy.enabled -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "chord.name" . }}
  labels: {{ include "chord.labels" . }}
spec:
  podSelector:
    matchLabels: {{ include "chord.labels" . }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: {{ include "chord.labels" . }}
    - from:
        - podSelector:
            matchLabels: {{ include "chord.snapshotLabels" . }}
      ports:
        - port: 7400
    - from:
        {{- toYaml .Values.networkPolicy.clients | nindent 8 }}
      ports:
        - port: 6379
        - port: 6479
        - port: 7400
        {{- if .Values.sentinel.enabled }}
        - port: 26379
        {{- end }}
        {{- if .Values.sentinel.replicaReads }}
        - port: 6480
        {{- end }}
    - from:
        {{- toYaml .Values.networkPolicy.monitors | nindent 8 }}
      ports:
        - port: 7402
{{- end }}
