# Runs a chordsim sweep on many machines. An indexed Job runs one shard per pod, and all pods write to one shared
# volume. Each grid point is saved when it finishes, so an evicted pod resumes where it stopped. When the Job is
# complete, apply merge.yaml to merge the shards.
#
# To run another sweep, change the scenario and the grid in args. The number of shards appears three times: in
# completions, parallelism and --shard.
apiVersion: v1
kind: ConfigMap
metadata:
  name: chordsim-scenario
data:
  scenario.yaml: |
    name: stabilize-under-churn
    description: What are the costs and benefits of stabilizing more often?
    nodes: 1000
    duration: 2h
    warmup: 30m
    series: 1m
    node: {replicas: 1, write-quorum: 1, read-quorum: 1}
    churn:
      - {kind: sessions, on: {mean: 1h}, off: {mean: 1h}, absent: 0.5}
    workload:
      - {op: lookup, rate: 10}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: chordsim-results
spec:
  accessModes: [ReadWriteMany] # pods on different machines write to it
  resources:
    requests:
      storage: 1Gi
---
apiVersion: batch/v1
kind: Job
metadata:
  name: chordsim-sweep
spec:
  completionMode: Indexed
  completions: 8
  parallelism: 8
  backoffLimitPerIndex: 10
  podFailurePolicy:
    rules:
      # Exit codes 2 and 4 mean an invalid scenario or output directory, which a retry cannot fix.
      - action: FailJob
        onExitCodes:
          containerName: chordsim
          operator: In
          values: [2, 4]
      # An eviction does not count against the retry limit.
      - action: Ignore
        onPodConditions:
          - type: DisruptionTarget
            status: "True"
  template:
    spec:
      restartPolicy: Never
      terminationGracePeriodSeconds: 60 # time to save partial results
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: chordsim
          image: chordsim:latest
          imagePullPolicy: IfNotPresent
          args:
            - sweep
            - /scenario/scenario.yaml
            - --set
            - node.stabilize-interval=1s,3s,10s,30s,60s
            - --set
            - "churn[0].on={mean: 10m},{mean: 1h},{mean: 6h}"
            - --seeds
            - 1..10
            - --shard
            - $(INDEX)/8
            - --out
            - /results/parts
          env:
            - name: INDEX
              valueFrom:
                fieldRef:
                  fieldPath: metadata.annotations['batch.kubernetes.io/job-completion-index']
          resources:
            requests: {cpu: "2", memory: 1Gi}
            limits: {cpu: "2", memory: 2Gi} # one simulation per CPU
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: scenario, mountPath: /scenario, readOnly: true}
            - {name: results, mountPath: /results}
      volumes:
        - name: scenario
          configMap: {name: chordsim-scenario}
        - name: results
          persistentVolumeClaim: {claimName: chordsim-results}
