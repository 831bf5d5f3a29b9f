package cluster

import (
	"os"
	"path/filepath"
	"strings"
)

const currentChart = repository + "/deploy/chart"

// testReleasedChart upgrades a release of the released chart in place, with the values of that chart. It then changes
// the password.
func testReleasedChart(r *ring) {
	r.chart = r.releasedChart()
	r.helm("install", "--set", "image.tag=released,auth.password=first")
	r.await(3)
	g := target{services: r.services, addr: "chord-redis.released.svc:6379", password: "second"}
	r.exec("chord", "put", "key", "value")

	r.chart = currentChart
	r.replaceAll(func() { r.helm("upgrade", "--reuse-values", "--set", "image.tag=latest") })
	r.wantValue("value")
	r.replaceAll(func() { r.helm("upgrade", "--reuse-values", "--set", "auth.password=second") })
	_, err := g.do("PING")
	must(r.t, err)
	r.uninstall()
}

// testSubchart upgrades an application that has the released chart as a dependency.
func testSubchart(r *ring) {
	r.chart = r.parentOf(r.releasedChart())
	r.helm("install", "--set", "chord.image.tag=released")
	r.await(3)
	r.exec("chord", "put", "key", "value")

	r.chart = r.parentOf(currentChart)
	find(r.t, r.failUpgrade("--reset-values"), `(set chord.fullnameOverride to chord to keep)`)
	// Argo CD renders the chart without the cluster, and runs the hook first.
	r.kubectl(r.helm("template", "--show-only", "charts/chord/templates/ring-secret.yaml"), "apply", "-f", "-")
	r.wantFailedJob("chord-chord-secret", "fullnameOverride to chord to keep")

	r.replaceAll(func() { r.helm("upgrade", "--set", "chord.fullnameOverride=chord") })
	r.wantValue("value")
	r.uninstall()
}

// failToInstall makes two attempts that leave a failed release: with a wrong image, and beside an unrelated Secret that
// is named like the release.
func (r *ring) failToInstall() {
	r.failUpgrade("--install", "--timeout=2s", "--set", "image.tag="+missingTag)
	r.kubectl("", "create", "secret", "generic", "chord", "--from-literal=redis-password=x")
	r.failUpgrade("--install", "--set", "image.tag=latest")
	r.wantFailedJob("chord-secret", `has no key "secret"`)
	r.kubectl("", "delete", "secret", "chord")
}

// loseSecret checks that an upgrade does not replace the secret of a running ring, and follows the Job's advice.
func (r *ring) loseSecret() {
	r.kubectl("", "delete", "secret", "chord")
	r.failUpgrade("--reuse-values")
	r.wantFailedJob("chord-secret", "chordd secret --secret-file /secret/secret")
	secret := strings.TrimSpace(r.exec("chordd", "secret", "--secret-file", "/secret/secret"))
	r.kubectl("", "create", "secret", "generic", "chord", "--from-literal=secret="+secret)
	r.helm("upgrade", "--reuse-values")
}

// failUpgrade returns the output of a "helm upgrade" that must fail.
func (r *ring) failUpgrade(args ...string) string {
	r.t.Helper()
	out, err := r.api.command("helm", append([]string{"-n", r.namespace, "upgrade", "chord", r.chart}, args...)...).CombinedOutput()
	if err == nil {
		r.t.Fatalf("helm upgrade %q succeeded:\n%s", args, out)
	}
	return string(out)
}

// wantFailedJob waits until a Job has failed, and checks that one of its pods has logged a text.
func (r *ring) wantFailedJob(name, want string) {
	r.t.Helper()
	r.kubectl("", "wait", "--for=condition=failed", "job/"+name, "--timeout="+patience.String())
	files, err := filepath.Glob(r.api.path("logs", r.namespace+"-"+name+"-*"))
	must(r.t, err)
	if logs := r.api.run(r.t, "", "cat", files...); !strings.Contains(logs, want) {
		r.t.Errorf("%s has not logged %q:\n%s", name, want, logs)
	}
}

func (r *ring) wantValue(want string) {
	r.t.Helper()
	if got := strings.TrimSpace(r.exec("chord", "get", "key")); got != want {
		r.t.Errorf("got %q, want %q", got, want)
	}
}

func (r *ring) uninstall() {
	r.t.Helper()
	r.kubelet.beforeSignal(nil)
	r.api.run(r.t, "", "helm", "-n", r.namespace, "uninstall", "chord")
	r.awaitNoPods()
}

// releasedChart returns a directory with the released chart.
func (r *ring) releasedChart() string {
	dir := r.t.TempDir()
	archive := r.api.run(r.t, "", "git", "-c", "safe.directory=*", "-C", repository, "archive", released, "deploy")
	r.api.run(r.t, archive, "tar", "-x", "-C", dir)
	return dir + "/deploy/chart"
}

// parentOf returns a chart that has the given one as its dependency.
func (r *ring) parentOf(chart string) string {
	dir := r.t.TempDir()
	must(r.t, os.WriteFile(dir+"/Chart.yaml", []byte("{apiVersion: v2, name: shop, version: 1.0.0}"), 0o600))
	must(r.t, os.Mkdir(dir+"/charts", 0o700))
	r.api.run(r.t, "", "helm", "package", chart, "--destination", dir+"/charts")
	return dir
}
