{{- /* A secret that a template generates would change with every upgrade, so a Job creates it once. */ -}}
{{- define "chord.secretJobMetadata" -}}
name: {{ include "chord.name" . }}-secret
labels: {{ include "chord.labels" . }}
annotations:
  helm.sh/hook: pre-install
  helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
{{- end }}
{{- if .Values.ringSecret.create }}
{{- $name := include "chord.name" . -}}
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "chord.secretJobMetadata" . | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- include "chord.secretJobMetadata" . | nindent 2 }}
rules:
  - apiGroups: [""]
    resources: [secrets]
    verbs: [create] # it cannot read or change any Secret
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "chord.secretJobMetadata" . | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-secret}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}-secret}
---
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "chord.secretJobMetadata" . | nindent 2 }}
    helm.sh/hook-weight: "1"
spec:
  ttlSecondsAfterFinished: 30 # a Job cannot be changed, so it must be gone before another image is applied
  template:
    spec:
      restartPolicy: Never
      serviceAccountName: {{ $name }}-secret
      {{- include "chord.pod" . | nindent 6 }}
      containers:
        - name: create-secret
          {{- include "chord.image" . | nindent 10 }}
          args: [create-secret, {{ $name }}]
          resources:
            requests: {cpu: 50m, memory: 64Mi}
            limits: {memory: 128Mi}
{{- end }}
