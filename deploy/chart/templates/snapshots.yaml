{{- if (.Values.snapshots).enabled }}
{{- $name := include "chord.name" . }}
{{- $values := .Values.snapshots }}
{{- if not (and $values.schedule $values.keep $values.activeDeadlineSeconds) }}
{{- fail "the default values of snapshots are missing; upgrade with --reset-then-reuse-values instead of --reuse-values" }}
{{- end -}}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ trunc 43 $name }}-snapshot # at most 52 characters
  labels: {{ include "chord.labels" . }}
spec:
  schedule: {{ quote $values.schedule }}
  timeZone: Etc/UTC
  suspend: {{ eq (int .Values.replicas) 0 }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      activeDeadlineSeconds: {{ int $values.activeDeadlineSeconds }}
      template:
        metadata:
          labels: {{ include "chord.snapshotLabels" . }}
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          {{- include "chord.pod" . | nindent 10 }}
          containers:
            - name: snapshot
              {{- include "chord.image" . | nindent 14 }}
              command: [/usr/bin/chord]
              args:
                - snapshot
                - save
                - --keep={{ int $values.keep }}
                - --server={{ $name }}-0.{{ $name }}:7400,{{ $name }}-1.{{ $name }}:7400,{{ $name }}-2.{{ $name }}:7400
                - /snapshots
              workingDir: /snapshots
              env:
                - {name: CHORD_CONTEXT, value: /secret/secret}
              resources:
                {{- toYaml $values.resources | nindent 16 }}
              volumeMounts:
                - {name: snapshots, mountPath: /snapshots}
                - {name: secret, mountPath: /secret, readOnly: true}
          volumes:
            - name: snapshots
              persistentVolumeClaim:
                claimName: {{ required "snapshots.enabled requires snapshots.existingClaim" $values.existingClaim | quote }}
            - name: secret
              secret: {secretName: {{ $name }}, defaultMode: 0440}
{{- end }}
