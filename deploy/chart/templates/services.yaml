{{- $name := include "chord.name" . -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{ include "chord.labels" . }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # servers must discover each other before they are ready
  selector: {{ include "chord.labels" . }}
  ports:
    - {name: chord, port: 7400}
    - {name: gossip, port: 7401}
    - {name: gossip-udp, port: 7401, protocol: UDP}
    - {name: admin, port: 7402}
    - {name: redis-single, port: 6479}
    {{- if .Values.sentinel.enabled }}
    - {name: sentinel, port: 26379}
    {{- end }}
    {{- if .Values.sentinel.replicaReads }}
    - {name: redis-replica, port: 6480}
    {{- end }}
{{- range splitList " " (include "chord.services" .) }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ . }}
  labels: {{ include "chord.labels" $ }}
spec:
  selector:
    app.kubernetes.io/name: {{ $name | quote }}
    app.kubernetes.io/component: server # only pods with this label have the Service's name in their certificates
  ports:
    - {name: redis, port: 6379, targetPort: redis-single} # behaves like one stand-alone Redis
    - {name: redis-sharded, port: 6380, targetPort: redis-sharded} # spreads the keys over all servers
    {{- if $.Values.sentinel.enabled }}
    - {name: sentinel, port: 26379, targetPort: sentinel}
    {{- end }}
{{- end }}
