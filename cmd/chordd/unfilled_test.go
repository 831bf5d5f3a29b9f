package main

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/testutil/clitest"
	"github.com/chordkv/chord/internal/testutil/testtier"
)

func TestUnfilledFlags(t *testing.T) {
	clitest.RefusesUnfilled(t, newRootCommand(environment{}), func(args ...string) (int, string) {
		code, _, stderr := runForTest(t, nil, args...)
		return code, stderr
	})
}

// TestUnfilledSettings: the environment and a file are looked at as flags are. An empty variable sets nothing, and an
// empty text in a file is what "chordd config -o yaml" writes for no value.
func TestUnfilledSettings(t *testing.T) {
	t.Chdir(t.TempDir())
	values := []string{"${VAR}", "{{ .Values.x }}", "<no value>", "undefined"}
	for _, name := range newSettings().names() {
		for _, value := range testtier.Pick(values[:1], values) {
			code, _, stderr := runForTest(t, []string{envVariable(name) + "=" + value}, "config")
			if code != cli.ExitUsage || !strings.Contains(stderr, "placeholder") {
				t.Errorf("%s=%s: exit code %d, %s", envVariable(name), value, code, stderr)
			}
			if err := os.WriteFile("chord.yaml", []byte(name+": '"+value+"'\n"), 0o600); err != nil {
				t.Fatal(err)
			}
			if code, _, stderr := runForTest(t, nil, "config", "--config", "chord.yaml"); code != cli.ExitUsage || !strings.Contains(stderr, "chord.yaml:1:") {
				t.Errorf("%s: %s: exit code %d, %s", name, value, code, stderr)
			}
		}
		if code, _, stderr := runForTest(t, []string{envVariable(name) + "="}, "config"); code != cli.ExitOK {
			t.Errorf("%s=: exit code %d, %s", envVariable(name), code, stderr)
		}
	}
	for _, line := range []string{"join: ''", "join: ['']", "listen: ''", "replicas: ''", "store: ''"} {
		if err := os.WriteFile("chord.yaml", []byte(line), 0o600); err != nil {
			t.Fatal(err)
		}
		if code, _, stderr := runForTest(t, nil, "config", "--config", "chord.yaml"); code != cli.ExitUsage || !strings.Contains(stderr, "the value is empty") {
			t.Errorf("%s: exit code %d, %s", line, code, stderr)
		}
	}
}

// TestUnits: sizes and durations as people write them, wherever they are set.
func TestUnits(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("chord.yaml", []byte("cache-bytes: 512Mi\ntombstone-grace: 1d\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	got := configValues(t, []string{"CHORDD_REPAIR_RATE=1.5GB", "CHORDD_FORGET_DEAD=2w"}, "--config", "chord.yaml", "--store", "memory", "--max-memory", "640MB", "--stop-timeout", "5 min")
	for name, want := range map[string]string{
		"cache-bytes": "536870912", "tombstone-grace": "24h0m0s", "repair-rate": "1500000000", "forget-dead": "336h0m0s", "max-memory": "640000000", "stop-timeout": "5m0s",
	} {
		if shown := fmt.Sprint(got[name]); shown != want {
			t.Errorf("%s: got %s, want %s", name, shown, want)
		}
	}
}
