# An encrypted ring of three servers; see docs/kubernetes.md. Run in the root of the repository:
#
#   docker build -f deploy/Dockerfile -t chord:latest .    # then push it to your cluster's registry
#   kubectl apply -k deploy/kubernetes/chord
#
# To customize the ring, write a kustomization that lists this directory in its resources, or use the Helm chart.
# Generated from deploy/chart by scripts/manifest.sh.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: chord
  labels: {app.kubernetes.io/name: "chord"}
spec:
  maxUnavailable: 1 # keeps a quorum while nodes are drained
  selector:
    matchLabels: {app.kubernetes.io/name: "chord"}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: chord
  labels: {app.kubernetes.io/name: "chord"}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: chord
  labels: {app.kubernetes.io/name: "chord"}
rules:
  - apiGroups: [apps]
    resources: [statefulsets]
    resourceNames: [chord]
    verbs: [get] # the preStop hook reads spec.replicas
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: chord
  labels: {app.kubernetes.io/name: "chord"}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: chord}
subjects:
  - {kind: ServiceAccount, name: chord}
---
apiVersion: v1
kind: Service
metadata:
  name: chord
  labels: {app.kubernetes.io/name: "chord"}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # servers must discover each other before they are ready
  selector: {app.kubernetes.io/name: "chord"}
  ports:
    - {name: chord, port: 7400}
    - {name: gossip, port: 7401}
    - {name: gossip-udp, port: 7401, protocol: UDP}
    - {name: admin, port: 7402}
    - {name: redis-single, port: 6479}
---
apiVersion: v1
kind: Service
metadata:
  name: chord-redis
  labels: {app.kubernetes.io/name: "chord"}
spec:
  selector:
    app.kubernetes.io/name: "chord"
    app.kubernetes.io/component: server # only pods with this label have the Service's name in their certificates
  ports:
    - {name: redis, port: 6379, targetPort: redis-single} # behaves like one stand-alone Redis
    - {name: redis-sharded, port: 6380, targetPort: redis-sharded} # spreads the keys over all servers
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: chord
  labels: {app.kubernetes.io/name: "chord"}
spec:
  serviceName: chord
  replicas: 3
  podManagementPolicy: Parallel # the ring starts only when --bootstrap-expect servers have found each other
  selector:
    matchLabels: {app.kubernetes.io/name: "chord"}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: "chord"
        app.kubernetes.io/component: server
    spec:
      terminationGracePeriodSeconds: 900 # a limit, not a delay
      serviceAccountName: chord
      automountServiceAccountToken: true
      enableServiceLinks: false
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {app.kubernetes.io/name: "chord"}
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway # a pod must be able to return to the node that has its volume
          labelSelector:
            matchLabels: {app.kubernetes.io/name: "chord"}
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: "chord"}
      containers:
        - name: chordd
          image: "chord:latest"
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          args:
            - --data=/data/chord
            - --listen=:7400
            - --advertise=$(POD).chord.$(NAMESPACE).svc:7400
            - --admin=:7402
            - --resp=:6379
            - --resp-single=:6479
            - --secret-file=/secret/secret
            - --bootstrap-expect=3
            - --join=dnssrv://_chord._tcp.chord.$(NAMESPACE).svc
            - --tls-names=chord-redis,chord-redis.$(NAMESPACE),chord-redis.$(NAMESPACE).svc,chord-redis.$(NAMESPACE).svc.cluster.local
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: POD_UID
              valueFrom: {fieldRef: {fieldPath: metadata.uid}}
            - name: CHORDD_ZONE # pods get this label from their node since Kubernetes 1.35
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
            - {name: CHORD_CONTEXT, value: /secret/secret} # for: kubectl exec chord-0 -- chord status
            - {name: TMPDIR, value: /data} # for "chord import"; an emptyDir would block node drains
          ports:
            - {name: chord, containerPort: 7400}
            - {name: gossip, containerPort: 7401}
            - {name: gossip-udp, containerPort: 7401, protocol: UDP}
            - {name: admin, containerPort: 7402}
            - {name: redis-single, containerPort: 6479}
            - {name: redis-sharded, containerPort: 6379}
          lifecycle:
            preStop: # leaves the ring when scaling down, and otherwise waits until the ring can do without this pod
              exec:
                command:
                  - /usr/bin/chordd
                  - prestop
                  - --data=/data/chord
                  - --secret-file=/secret/secret
                  - --timeout=865s # the rest of the grace period is for the shutdown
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
            limits:
              memory: 1Gi
            requests:
              cpu: 500m
              memory: 1Gi
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: secret, mountPath: /secret, readOnly: true}
      volumes:
        - name: secret
          secret: {secretName: chord, defaultMode: 0440}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: "10Gi"}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: chord-secret
  labels: {app.kubernetes.io/name: "chord"}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: chord-secret
  labels: {app.kubernetes.io/name: "chord"}
rules:
  - apiGroups: [""]
    resources: [secrets]
    verbs: [create] # it cannot change any Secret
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: [chord]
    verbs: [get]
  - apiGroups: [apps]
    resources: [statefulsets]
    resourceNames: [chord]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: chord-secret
  labels: {app.kubernetes.io/name: "chord"}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: chord-secret}
subjects:
  - {kind: ServiceAccount, name: chord-secret}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: chord-secret
  labels: {app.kubernetes.io/name: "chord"}
  annotations: {argocd.argoproj.io/hook: Sync}
spec:
  ttlSecondsAfterFinished: 30 # a Job cannot be changed, so it must be gone before another image is applied
  podFailurePolicy:
    rules:
      - {action: FailJob, onExitCodes: {operator: In, values: [2]}} # a retry would be refused too
  template:
    spec:
      restartPolicy: Never
      serviceAccountName: chord-secret
      enableServiceLinks: false
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: create-secret
          image: "chord:latest"
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          args: [create-secret, chord]
          workingDir: / # the image's /data is closed to other users
          resources:
            requests: {cpu: 50m, memory: 64Mi}
            limits: {memory: 128Mi}
