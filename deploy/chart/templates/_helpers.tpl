{{- define "chord.name" -}}
{{ .Values.fullnameOverride | default .Release.Name }}
{{- end }}

{{/* The selector of a StatefulSet cannot change, so this must stay the label of the released manifest. */}}
{{- define "chord.labels" -}}
{app.kubernetes.io/name: {{ include "chord.name" . | quote }}}
{{- end }}

{{- define "chord.image" -}}
image: {{ printf "%s:%s" .Values.image.repository .Values.image.tag | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{/* The settings that the servers' pods and the Job's pod share. */}}
{{- define "chord.pod" -}}
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- range $key := list "imagePullSecrets" "nodeSelector" "tolerations" "priorityClassName" }}
{{- with get $.Values $key }}
{{ dict $key . | toYaml }}
{{- end }}
{{- end }}
{{- end }}

{{/* The name of the Secret with the password for Redis clients, if there is one. */}}
{{- define "chord.passwordSecret" -}}
{{- if .Values.auth.password }}{{ include "chord.name" . }}-auth{{ else }}{{ .Values.auth.existingSecret }}{{ end }}
{{- end }}

{{/* The names of the client Services, separated by spaces. */}}
{{- define "chord.services" -}}
{{ prepend .Values.service.aliases (printf "%s-redis" (include "chord.name" .)) | join " " }}
{{- end }}

{{/* Refuses values that would create a ring that cannot start. */}}
{{- define "chord.validate" -}}
{{- $name := include "chord.name" . }}
{{- if not (regexMatch "^[a-z]([-a-z0-9]{0,50}[a-z0-9])?$" $name) }}
{{- fail (printf "the name %q must begin with a letter and have at most 52 lowercase letters, digits and hyphens; choose another release name, or set fullnameOverride" $name) }}
{{- end }}
{{- if has (int .Values.replicas) (list 1 2) }}
{{- fail "replicas must be at least 3, because a smaller ring cannot survive a failure; 0 stops the ring" }}
{{- end }}
{{- if and .Values.auth.password .Values.auth.existingSecret }}
{{- fail "set either auth.password or auth.existingSecret, but not both" }}
{{- end }}
{{- if and .Values.sentinel.replicaReads (not .Values.sentinel.enabled) }}
{{- fail "sentinel.replicaReads requires sentinel.enabled" }}
{{- end }}
{{- range .Values.service.aliases }}
{{- if has . (list $name (printf "%s-redis" $name)) }}
{{- fail (printf "service.aliases: the chart already creates the Service %s" .) }}
{{- end }}
{{- end }}
{{- range splitList " " "admin advertise bootstrap-expect data dev gossip gossip-advertise insecure join leave-on-stop listen resp resp-password-file resp-replica resp-sentinel resp-single secret-file" }}
{{- if hasKey $.Values.config . }}
{{- fail (printf "config.%s cannot be set, because the chart depends on this setting" .) }}
{{- end }}
{{- end }}
{{- end }}
