{{- if .Values.auth.password -}}
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "chord.passwordSecret" . }}
  labels: {{ include "chord.labels" . }}
data:
  {{ .Values.auth.existingSecretPasswordKey }}: {{ .Values.auth.password | b64enc | quote }}
{{- end }}
