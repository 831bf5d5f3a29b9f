package e2e

import (
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

// TestUnitRestartsAfterCrash lets the Go runtime end a server that has the systemd unit's environment. The runtime
// exits in the same way after SIGQUIT as after a panic, and the unit must allow a restart after that exit.
func TestUnitRestartsAfterCrash(t *testing.T) {
	quickTier(t)
	t.Parallel()
	text, err := os.ReadFile("../../deploy/systemd/chordd.service")
	if err != nil {
		t.Fatal(err)
	}
	unit := make(map[string][]string)
	for line := range strings.Lines(string(text)) {
		name, values, _ := strings.Cut(line, "=")
		unit[name] = append(unit[name], strings.Fields(values)...)
	}
	d := newChordd(t, "server", "--vnodes", "2")
	d.within = append([]string{"sh", "-c", `ulimit -c 0 && exec env -u GOTRACEBACK "$@"`, "sh"}, unit["Environment"]...)
	d.start()
	waitReady(t, d)
	d.signal(syscall.SIGQUIT)
	code := d.wait(20 * time.Second)
	prevented := slices.Contains(unit["RestartPreventExitStatus"], strconv.Itoa(code))
	if code == 0 || prevented || !slices.Contains(unit["Restart"], "on-failure") {
		t.Errorf("the unit does not restart a server that ends with %v", d.cmd.ProcessState)
	}
}
