package main

import (
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/cli"
)

// TestKubernetesCommandsRefuse covers the errors that precede any use of an API server or a service account.
// tools/deploy/cluster runs the commands in pods.
func TestKubernetesCommandsRefuse(t *testing.T) {
	prestop := []string{"prestop", "--data", t.TempDir()}
	cluster := []string{"KUBERNETES_SERVICE_HOST=127.0.0.1", "KUBERNETES_SERVICE_PORT=0"}
	for _, c := range []struct {
		environ, args []string
		want          string
	}{
		{nil, []string{"create-secret"}, "takes one argument"},
		{nil, []string{"create-secret", "chord"}, "KUBERNETES_SERVICE_HOST is not set"},
		{nil, []string{"prestop"}, "--data must name"},
		{nil, append(prestop, "--timeout=0s"), "--timeout must be positive"},
		{nil, append(prestop, "--server=nowhere"), "HOST:PORT"},
		{nil, prestop, "KUBERNETES_SERVICE_HOST is not set"},
		{append(cluster, "POD=chord-0"), prestop, "POD_UID is not set"},
		{append(cluster, "POD=chord-x7k2p", "POD_UID=1"), prestop, "not the name of a StatefulSet's pod"},
	} {
		code, _, stderr := runForTest(t, c.environ, c.args...)
		if code != cli.ExitUsage || !strings.Contains(stderr, c.want) {
			t.Errorf("%q: got exit code %d and %q, want %q", c.args, code, stderr, c.want)
		}
	}
}
