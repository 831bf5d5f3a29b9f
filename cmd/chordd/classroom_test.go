package main

import (
	"strings"
	"testing"
)

func TestDevValues(t *testing.T) {
	type shape struct {
		mode                        devMode
		servers, vnodes, successors int
	}
	usual := DefaultConfig()
	for _, c := range []struct {
		flags, env string
		want       shape
	}{
		{"--dev", "", shape{devDefault, 5, usual.VNodes, usual.Successors}},
		{"--dev=true", "", shape{devDefault, 5, usual.VNodes, usual.Successors}},
		{"", "CHORDD_DEV=1", shape{devDefault, 5, usual.VNodes, usual.Successors}},
		{"--dev=false", "CHORDD_DEV=chord", shape{devOff, 5, usual.VNodes, usual.Successors}},
		{"--dev=chord", "", shape{devClassroom, 32, 1, 3}},
		{"", "CHORDD_DEV=chord", shape{devClassroom, 32, 1, 3}},
		{"--dev=chord --dev-servers 8 --vnodes 2", "CHORDD_SUCCESSORS=5", shape{devClassroom, 8, 2, 5}},
		{"--dev=chord --replicas 7", "", shape{devClassroom, 32, 1, 6}},
	} {
		s := newSettings()
		err := s.flags.Parse(strings.Fields(c.flags))
		if err == nil {
			err = s.load(strings.Fields(c.env))
		}
		if got := (shape{s.cfg.Dev, s.cfg.DevNodes, s.cfg.VNodes, s.cfg.Successors}); err != nil || got != c.want {
			t.Errorf("%s %s: got %+v, error %v; want %+v", c.env, c.flags, got, err, c.want)
		}
		if got := flagValue(s.flags.Lookup("dev")); got != []any{false, true, "chord"}[c.want.mode] {
			t.Errorf("%s %s: chordd config shows %#v", c.env, c.flags, got)
		}
	}
}

func TestDevMistakes(t *testing.T) {
	for flags, want := range map[string]string{
		"--dev=paper": "must be true, false or chord",
		"--dev chord": `Did you mean "chordd --dev=chord"?`,
	} {
		var out strings.Builder
		code := run(t.Context(), environment{args: strings.Fields(flags), stdout: &out, stderr: &out})
		if code != 2 || !strings.Contains(out.String(), want) {
			t.Errorf("%s: exit code %d and %q, want 2 and %q", flags, code, out.String(), want)
		}
	}
}
