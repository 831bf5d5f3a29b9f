{{- if .Values.metrics.serviceMonitor.enabled -}}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "chord.name" . }}
  labels:
    {{- include "chord.labels" . | fromYaml | merge (deepCopy .Values.metrics.serviceMonitor.labels) | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels: {{ include "chord.labels" . }}
  endpoints:
    - port: admin # only the headless Service has this port, and it includes unready pods
      relabelings:
        - targetLabel: job # the alert rules treat each job as one ring
          replacement: {{ .Release.Namespace }}/{{ include "chord.name" . }}
{{- end }}
