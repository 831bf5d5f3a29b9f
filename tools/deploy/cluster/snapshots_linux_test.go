package cluster

import "os"

const snapshotClaim = `{"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "chord-snapshots"},
	"spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}}`

// testSnapshots runs the CronJob's Job three times, loses the ring with its volumes and its secret, and restores the
// newest snapshot into a new ring. The new ring runs as another user.
func testSnapshots(r *ring) {
	complete := func(job string) {
		r.kubectl("", "wait", "--for=condition=complete", "job/"+job, "--timeout="+patience.String())
	}
	r.kubectl(snapshotClaim, "create", "-f", "-")
	r.helm("install", "--set", "snapshots.enabled=true,snapshots.existingClaim=chord-snapshots,snapshots.keep=2,snapshots.schedule=0 0 29 2 *")
	r.await(3)
	for _, name := range []string{"first", "second", "third"} {
		r.exec("chord", "put", "key", name)
		r.kubectl("", "create", "job", name, "--from=cronjob/chord-snapshot")
		complete(name)
	}
	volume := r.kubectl("", "get", "pvc", "chord-snapshots", "-o", "jsonpath={.spec.volumeName}")
	if files, err := os.ReadDir(r.api.path("volumes", volume)); err != nil || len(files) != 2 {
		r.t.Errorf("got %v, %v, want two snapshots", files, err)
	}

	r.uninstall()
	r.kubectl("", "delete", "secret/chord", "pvc/data-chord-0", "pvc/data-chord-1", "pvc/data-chord-2")
	r.helm("install", "--set", "podSecurityContext.runAsUser=1000660000,podSecurityContext.fsGroup=1000660000")
	r.await(3)
	r.kubectl("", "create", "-f", repository+"/deploy/kubernetes/restore.yaml")
	complete("chord-restore")
	r.wantValue("third")
	r.uninstall()
}
