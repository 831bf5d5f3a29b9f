{{- /*
A secret that a template generates would change with every upgrade, so a Job creates it once. The Job also precedes
upgrades, because Helm treats the retry of a failed installation as an upgrade.
*/ -}}
{{- define "chord.secretJobMetadata" -}}
name: {{ include "chord.name" . }}-secret
labels: {{ include "chord.labels" . }}
annotations:
  helm.sh/hook: pre-install,pre-upgrade
  helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
{{- end }}
{{- if .Values.ringSecret.create }}
{{- $former := include "chord.formerName" . }}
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
    verbs: [create] # it cannot change any Secret
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: [{{ $name }}]
    verbs: [get]
  - apiGroups: [apps]
    resources: [statefulsets]
    resourceNames: [{{ $name }}]
    verbs: [get]
  {{- with $former }}
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    resourceNames: [data-{{ . }}-0]
    verbs: [get]
  {{- end }}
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
    helm.sh/hook-output-log-policy: hook-failed
spec:
  podFailurePolicy:
    rules:
      - {action: FailJob, onExitCodes: {operator: In, values: [2]}} # a retry would be refused too
  template:
    spec:
      restartPolicy: Never
      serviceAccountName: {{ $name }}-secret
      {{- include "chord.pod" . | nindent 6 }}
      containers:
        - name: create-secret
          {{- include "chord.image" . | nindent 10 }}
          args: [create-secret, {{ $name }}{{ with $former }}, --former-name={{ . }}{{ end }}]
          workingDir: / # the image's /data is closed to other users
          resources:
            requests: {cpu: 50m, memory: 64Mi}
            limits: {memory: 128Mi}
{{- end }}
