{{- include "chord.validate" . }}
{{- $name := include "chord.name" . }}
{{- $password := include "chord.passwordSecret" . -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{ include "chord.labels" . }}
spec:
  serviceName: {{ $name }}
  replicas: {{ int .Values.replicas }}
  podManagementPolicy: Parallel # the ring starts only when --bootstrap-expect servers have found each other
  selector:
    matchLabels: {{ include "chord.labels" . }}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: {{ $name | quote }}
        app.kubernetes.io/component: server
      {{- if or .Values.auth.password .Values.podAnnotations }}
      annotations:
        {{- if .Values.auth.password }}
        chord/password-revision: {{ include "chord.passwordRevision" . | quote }} # a server reads the password only when it starts
        {{- end }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- end }}
    spec:
      terminationGracePeriodSeconds: {{ int .Values.terminationGracePeriodSeconds }} # a limit, not a delay
      serviceAccountName: {{ $name }}
      automountServiceAccountToken: true
      {{- include "chord.pod" . | nindent 6 }}
      affinity:
        podAntiAffinity:
          {{- if .Values.hardAntiAffinity }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{ include "chord.labels" . }}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{ include "chord.labels" . }}
          {{- end }}
      topologySpreadConstraints:
        {{- if not .Values.hardAntiAffinity }}
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway # a pod must be able to return to the node that has its volume
          labelSelector:
            matchLabels: {{ include "chord.labels" . }}
        {{- end }}
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{ include "chord.labels" . }}
      containers:
        - name: chordd
          {{- include "chord.image" . | nindent 10 }}
          args:
            - --data=/data/chord
            - --listen=:7400
            - --advertise=$(POD).{{ $name }}.$(NAMESPACE).svc:7400
            - --admin=:7402
            - --resp=:6379
            - --resp-single=:6479
            - --secret-file=/secret/secret
            - --bootstrap-expect=3
            - --join=dnssrv://_chord._tcp.{{ $name }}.$(NAMESPACE).svc
            {{- range splitList " " (include "chord.services" .) }}
            - --tls-names={{ . }},{{ . }}.$(NAMESPACE),{{ . }}.$(NAMESPACE).svc,{{ . }}.$(NAMESPACE).svc.{{ $.Values.clusterDomain }}
            {{- end }}
            {{- if $password }}
            - --resp-password-file=/auth/password
            {{- end }}
            {{- if .Values.sentinel.enabled }}
            - --resp-sentinel=:26379
            - --resp-sentinel-name={{ .Values.redis.masterGroupName }}=0
            {{- end }}
            {{- if .Values.sentinel.replicaReads }}
            - --resp-replica=:6480
            {{- end }}
            {{- range $key, $value := .Values.config }}
            {{- range kindIs "slice" $value | ternary $value (list $value) }}
            {{- /* toJson prints large numbers without an exponent. */}}
            - {{ printf "--%s=%v" $key (kindIs "string" . | ternary . (toJson .)) | quote }}
            {{- end }}
            {{- end }}
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: POD_UID
              valueFrom: {fieldRef: {fieldPath: metadata.uid}}
            - name: CHORDD_ZONE # pods get this label from their node since Kubernetes 1.35
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
            - {name: CHORD_CONTEXT, value: /secret/secret} # for: kubectl exec {{ $name }}-0 -- chord status
            - {name: TMPDIR, value: /data} # for "chord import"; an emptyDir would block node drains
            {{- with .Values.holdDataFormat }}
            - {name: CHORDD_HOLD_DATA_FORMAT, value: {{ quote . }}} # an older image would reject the flag
            {{- end }}
          ports:
            - {name: chord, containerPort: 7400}
            - {name: gossip, containerPort: 7401}
            - {name: gossip-udp, containerPort: 7401, protocol: UDP}
            - {name: admin, containerPort: 7402}
            - {name: redis-single, containerPort: 6479}
            - {name: redis-sharded, containerPort: 6379}
            {{- if .Values.sentinel.enabled }}
            - {name: sentinel, containerPort: 26379}
            {{- end }}
            {{- if .Values.sentinel.replicaReads }}
            - {name: redis-replica, containerPort: 6480}
            {{- end }}
          lifecycle:
            preStop: # leaves the ring when scaling down, and otherwise waits until the ring can do without this pod
              exec:
                command:
                  - /usr/bin/chordd
                  - prestop
                  - --data=/data/chord
                  - --secret-file=/secret/secret
                  - --timeout={{ sub (int .Values.terminationGracePeriodSeconds) 35 }}s # the rest of the grace period is for the shutdown
          startupProbe: # a new version may have to convert the data before it starts
            httpGet: {path: /healthz, port: admin}
            periodSeconds: 2
            failureThreshold: 900
          livenessProbe:
            httpGet: {path: /healthz, port: admin}
            timeoutSeconds: 5
            failureThreshold: 6
            terminationGracePeriodSeconds: 60
          readinessProbe: # also waits for the replicas while servers without the preStop hook remain
            httpGet: {path: "/readyz?settled=upgrading", port: admin}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 2
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: secret, mountPath: /secret, readOnly: true}
            {{- if $password }}
            - {name: auth, mountPath: /auth, readOnly: true}
            {{- end }}
      volumes:
        - name: secret
          secret: {secretName: {{ $name }}, defaultMode: 0440}
        {{- if $password }}
        - name: auth
          secret:
            secretName: {{ $password | quote }}
            defaultMode: 0440
            items:
              - {key: {{ .Values.auth.existingSecretPasswordKey | quote }}, path: password}
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistentVolume.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.persistentVolume.size | quote }}}
