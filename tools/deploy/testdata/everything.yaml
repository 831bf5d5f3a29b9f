replicas: 5
imagePullSecrets: [{name: registry}]
clusterDomain: example.org
nodeSelector: {disk: ssd}
tolerations: [{key: dedicated, operator: Exists}]
priorityClassName: high
podAnnotations: {team: shop}
persistentVolume: {size: 50Gi, storageClass: fast}
auth: {password: "open: sesame"}
sentinel: {enabled: true, replicaReads: true}
redis: {masterGroupName: argocd}
service: {aliases: [redis-master]}
networkPolicy: {enabled: true}
metrics:
  serviceMonitor: {enabled: true, labels: {release: prometheus}}
  prometheusRule: {enabled: true}
config:
  evict: ["17=512MiB", "18=1GiB,allkeys-lfu"]
  allow-flush: true
  max-value-bytes: 4194304
podSecurityContext: {runAsUser: 1000}
snapshots: {enabled: true, existingClaim: backups, keep: 3}
