# docs/kubernetes.md explains how to install and scale a ring, and docs/upgrading.md how to upgrade it.

# The number of servers: at least 3, or 0 to stop the ring and keep its data. Each key is stored on three of them.
replicas: 3

# Build the image with deploy/Dockerfile, and push it to your cluster's registry.
image:
  repository: chord
  tag: latest
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Keep the ring at this data format, so that "helm rollback" works after an upgrade. 0 disables the hold.
holdDataFormat: 0

# The name of the objects. The default is the name of the release, or RELEASE-chord in a subchart.
fullnameOverride: ""
clusterDomain: cluster.local

resources:
  requests: {cpu: 500m, memory: 1Gi}
  limits: {memory: 1Gi}

# If true, two servers never share a node. If false, the scheduler only prefers separate nodes.
hardAntiAffinity: true
nodeSelector: {}
tolerations: []
priorityClassName: ""
podAnnotations: {}

# Overrides fields of the pods' security context. By default, runAsUser, runAsGroup and fsGroup are 65532.
podSecurityContext: {}
# Omit those three defaults, so that OpenShift can assign the IDs.
openShift: false

# The limit for stopping a pod, not a delay. It must cover the handoff of one server's data when you scale down.
terminationGracePeriodSeconds: 900

# Kubernetes does not allow changing these after the installation.
persistentVolume:
  size: 10Gi
  storageClass: "" # the cluster's default

# With a password, Redis clients can connect without TLS. Without one, they need TLS and a token.
auth:
  password: ""
  existingSecret: ""
  existingSecretPasswordKey: redis-password

# The ring secret is the key "secret" of the Secret that is named like the StatefulSet. Unless that Secret exists, a
# Job creates it.
ringSecret:
  create: true

# A CronJob that saves snapshots of the whole ring.
snapshots:
  enabled: false
  # A PersistentVolumeClaim for this ring alone, with space for one more snapshot than are kept.
  existingClaim: ""
  schedule: "0 3 * * *" # in UTC
  keep: 7
  # The limit for one Job. No other snapshot starts while a Job is stuck.
  activeDeadlineSeconds: 21600
  resources:
    requests: {cpu: 250m, memory: 256Mi}
    limits: {memory: 512Mi}

# Answer the Redis Sentinel protocol on port 26379.
sentinel:
  enabled: false
  # Also open port 6480 on each pod, for Sentinel clients that read from replicas.
  replicaReads: false
redis:
  masterGroupName: mymaster

service:
  # Further Services like NAME-redis, under names that applications already use, such as redis-master.
  aliases: []

networkPolicy:
  enabled: false
  # The NetworkPolicy peers that may connect as clients. The default is every pod in the namespace.
  clients:
    - podSelector: {}
  # The peers that may read the metrics. The default is every pod in the cluster.
  monitors:
    - namespaceSelector: {}

# These need the Prometheus Operator. Set the labels by which your Prometheus selects the objects.
metrics:
  serviceMonitor:
    enabled: false
    labels: {}
  prometheusRule:
    enabled: false
    labels: {}

# Settings of chordd, as in its configuration file. For example:
#
#   config:
#     evict: ["17=512MiB"]
#     allow-flush: true
#     max-value-bytes: 4194304
config: {}
