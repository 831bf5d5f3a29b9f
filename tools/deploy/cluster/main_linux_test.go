package cluster

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"
)

const (
	// imagesVariable names a directory that has a subdirectory with chord and chordd for each image tag: "latest" for
	// this checkout, and "released".
	imagesVariable = "CHORD_KUBERNETES_IMAGES"
	// workVariable names the directory for logs and volumes. It is set only inside the test's namespaces.
	workVariable = "CHORD_KUBERNETES_WORK"

	repository = "../../.."
	patience   = 3 * time.Minute
)

// TestMain runs the tests in new network, mount and PID namespaces. So nothing can reach another cluster or any other
// host, and no process, mount or interface outlives the test.
func TestMain(m *testing.M) {
	if os.Getenv(imagesVariable) == "" || os.Getenv(workVariable) != "" {
		os.Exit(m.Run())
	}
	work, err := os.MkdirTemp("", "chord-kubernetes-")
	if err == nil {
		cmd := exec.Command("unshare", append([]string{"--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"}, os.Args...)...)
		cmd.Env = []string{"PATH=" + os.Getenv("PATH"), imagesVariable + "=" + os.Getenv(imagesVariable), workVariable + "=" + work}
		cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
		err = cmd.Run()
	}
	if err != nil {
		fmt.Fprintf(os.Stderr, "%v; the logs are in %s/logs\n", err, work)
		os.Exit(1)
	}
	os.RemoveAll(work)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// eventually waits until check succeeds.
func eventually(t *testing.T, what string, check func() error) {
	t.Helper()
	for deadline := time.Now().Add(patience); ; time.Sleep(500 * time.Millisecond) {
		err := check()
		if err == nil {
			return
		}
		if time.Now().After(deadline) || t.Failed() {
			t.Fatalf("waiting for %s: %v", what, err)
		}
	}
}

// ip runs commands of ip(8), in a named network namespace or, if that is "", in the test's own.
func ip(namespace string, commands ...string) error {
	cmd := exec.Command("ip", "-batch", "-")
	if namespace != "" {
		cmd = exec.Command("ip", "-n", namespace, "-batch", "-")
	}
	cmd.Stdin = strings.NewReader(strings.Join(commands, "\n"))
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("ip %q: %w: %s", commands, err, out)
	}
	return nil
}
