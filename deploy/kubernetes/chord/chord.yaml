# An encrypted ring of three servers. Run in the root of the repository:
#
#   docker build -f deploy/Dockerfile -t chord:latest .    # then push it to your cluster's registry
#   kubectl create secret generic chord --from-literal=secret=$(openssl rand -hex 32)
#   kubectl apply -k deploy/kubernetes/chord
#
# The Secret is not part of this manifest, because applying the manifest again must not change it. To customize anything
# else, write a kustomization that lists this directory in its resources.
apiVersion: v1
kind: Service
metadata:
  name: chord
  labels: {app.kubernetes.io/name: chord}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # servers must discover each other before they are ready
  selector: {app.kubernetes.io/name: chord}
  ports:
    - {name: chord, port: 7400}
    - {name: gossip, port: 7401}
    - {name: gossip-udp, port: 7401, protocol: UDP}
    - {name: admin, port: 7402}
    - {name: redis-single, port: 6479}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: chord
spec:
  maxUnavailable: 1 # keeps a quorum while machines are drained
  selector:
    matchLabels: {app.kubernetes.io/name: chord}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: chord
  labels: {app.kubernetes.io/name: chord}
spec:
  serviceName: chord
  # Before scaling down, run "chord leave" on the pod that will be removed. If you scale up again later, run
  # "chord leave --undo" on that pod.
  replicas: 3
  podManagementPolicy: Parallel # the ring starts only when --bootstrap-expect servers have found each other
  selector:
    matchLabels: {app.kubernetes.io/name: chord}
  template:
    metadata:
      labels: {app.kubernetes.io/name: chord}
    spec:
      terminationGracePeriodSeconds: 60 # must exceed --stop-timeout
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          nodeTaintsPolicy: Honor # otherwise a tainted machine would count as the least loaded
          labelSelector:
            matchLabels: {app.kubernetes.io/name: chord}
      containers:
        - name: chordd
          image: chord:latest
          imagePullPolicy: IfNotPresent
          args:
            - --data=/data/chord
            - --listen=:7400
            - --advertise=$(POD).chord.$(NAMESPACE).svc:7400
            - --admin=:7402
            - --resp-single=:6479 # for Redis clients; they need TLS and a token
            - --secret-file=/secret/secret
            - --bootstrap-expect=3
            - --join=dnssrv://_chord._tcp.chord.$(NAMESPACE).svc
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - {name: CHORD_CONTEXT, value: /secret/secret} # for: kubectl exec chord-0 -- chord status
          ports:
            - {name: chord, containerPort: 7400}
            - {name: gossip, containerPort: 7401}
            - {name: gossip-udp, containerPort: 7401, protocol: UDP}
            - {name: admin, containerPort: 7402}
            - {name: redis-single, containerPort: 6479}
          startupProbe: # a new version may have to convert the data before it starts
            httpGet: {path: /healthz, port: admin}
            periodSeconds: 2
            failureThreshold: 900
          livenessProbe:
            httpGet: {path: /healthz, port: admin}
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe: # a rolling upgrade continues only when the replicas are in sync again
            httpGet: {path: "/readyz?settled", port: admin}
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            requests: {cpu: 500m, memory: 1Gi}
            limits: {memory: 1Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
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
          requests: {storage: 10Gi}
