{{/*
"helm upgrade --reuse-values" ignores the defaults in values.yaml, so the templates must also work without the values
that chart 0.1.0 lacks.
*/}}

{{/* A subchart shares its release with an application, whose objects may be named like the release. */}}
{{- define "chord.name" -}}
{{- if include "chord.formerName" . -}}
{{ .Release.Name }}-{{ .Chart.Name | lower | replace "_" "-" }}
{{- else -}}
{{ .Values.fullnameOverride | default .Release.Name }}
{{- end }}
{{- end }}

{{/* The name that chart 0.1.0 gave to the objects, if it differs. */}}
{{- define "chord.formerName" -}}
{{- if and (contains "/charts/" .Template.BasePath) (not .Values.fullnameOverride) }}{{ .Release.Name }}{{ end }}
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

{{/* The settings that all pods share. */}}
{{- define "chord.pod" -}}
{{- $context := dict "runAsNonRoot" true "fsGroupChangePolicy" "OnRootMismatch" "seccompProfile" (dict "type" "RuntimeDefault") }}
{{- if not .Values.openShift }}
{{- $context = merge $context (dict "runAsUser" 65532 "runAsGroup" 65532 "fsGroup" 65532) }}
{{- end }}
{{- range $key, $value := .Values.podSecurityContext }}
{{- $context = set $context $key $value }}
{{- end -}}
enableServiceLinks: false
securityContext:
  {{- toYaml $context | nindent 2 }}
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

{{/*
The revision of the release that last changed auth.password. Unlike a checksum, it does not let the readers of a pod
test guesses of the password.
*/}}
{{- define "chord.passwordRevision" -}}
{{- $stored := lookup "v1" "Secret" .Release.Namespace (include "chord.passwordSecret" .) }}
{{- if eq (dig "data" .Values.auth.existingSecretPasswordKey "" $stored) (b64enc .Values.auth.password) }}
{{- dig "metadata" "annotations" "chord/password-revision" .Release.Revision $stored }}
{{- else }}
{{- .Release.Revision }}
{{- end }}
{{- end }}

{{/* The pods that save or restore snapshots must not match the selectors of the servers. */}}
{{- define "chord.snapshotLabels" -}}
{app.kubernetes.io/name: {{ include "chord.name" . }}-snapshot}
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
{{- include "chord.validateFormerName" . }}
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

{{/*
Refuses to start an empty ring beside the volumes of chart 0.1.0. A claim has the labels of its StatefulSet's selector,
which in most other charts includes the instance. "helm template" cannot look up objects, so "chordd create-secret"
repeats this check.
*/}}
{{- define "chord.validateFormerName" -}}
{{- with $former := include "chord.formerName" . }}
{{- $name := include "chord.name" $ }}
{{- $labels := lookup "v1" "PersistentVolumeClaim" $.Release.Namespace (printf "data-%s-0" $former) | dig "metadata" "labels" dict }}
{{- if and (eq (get $labels "app.kubernetes.io/name") $former) (not (hasKey $labels "app.kubernetes.io/instance")) }}
{{- fail (printf "the volume claim data-%s-0 belongs to a ring named %s; set %s.fullnameOverride to %s to keep that ring, or to %s for a separate ring" $former $former $.Chart.Name $former $name) }}
{{- end }}
{{- end }}
{{- end }}
