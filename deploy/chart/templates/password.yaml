{{- if .Values.auth.password -}}
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "chord.passwordSecret" . }}
  labels: {{ include "chord.labels" . }}
  annotations:
    chord/password-revision: {{ include "chord.passwordRevision" . | quote }}
data:
  {{ .Values.auth.existingSecretPasswordKey }}: {{ .Values.auth.password | b64enc | quote }}
{{- end }}
