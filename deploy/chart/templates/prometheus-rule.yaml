{{- if .Values.metrics.prometheusRule.enabled -}}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "chord.name" . }}
  labels:
    {{- include "chord.labels" . | fromYaml | merge (deepCopy .Values.metrics.prometheusRule.labels) | toYaml | nindent 4 }}
spec:
  {{- .Files.Get "files/chord.rules.yaml" | trim | nindent 2 }}
{{- end }}
