# Merges the shards of sweep.yaml. If any shard is unfinished, the Job fails without changing anything.
apiVersion: batch/v1
kind: Job
metadata:
  name: chordsim-merge
spec:
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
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
          args: [merge, /results/parts, --out, /results/sweep]
          resources:
            requests: {cpu: 500m, memory: 512Mi}
            limits: {cpu: "1", memory: 1Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: results, mountPath: /results}
      volumes:
        - name: results
          persistentVolumeClaim: {claimName: chordsim-results}
