# Restores the newest snapshot of the chart's CronJob into the empty ring "chord"; see docs/kubernetes.md. Set the image
# and the claim. For another release, also change the label, the server and the Secret.
apiVersion: batch/v1
kind: Job
metadata:
  name: chord-restore
spec:
  template:
    metadata:
      labels: {app.kubernetes.io/name: chord-snapshot} # the chart's network policy admits these pods
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext: # as in the CronJob
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: restore
          image: chord:latest
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          command: [/usr/bin/chord]
          args: [snapshot, restore, "--server=chord-0.chord:7400", /snapshots] # or /snapshots/FILE
          workingDir: /snapshots
          env:
            - {name: CHORD_CONTEXT, value: /secret/secret}
          volumeMounts:
            - {name: snapshots, mountPath: /snapshots, readOnly: true}
            - {name: secret, mountPath: /secret, readOnly: true}
      volumes:
        - name: snapshots
          persistentVolumeClaim: {claimName: chord-snapshots}
        - name: secret
          secret: {secretName: chord, defaultMode: 0440}
