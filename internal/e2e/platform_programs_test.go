package e2e

import (
	"bytes"
	"context"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"
)

var platformsDir = flag.String("platforms.dir", "", "the directory in which scripts/platforms-test.sh has built the programs")

// target is a platform whose programs this machine can run.
type target struct {
	name   string
	dir    string   // contains the programs
	suffix string   // of their names
	within []string // the command that runs them
	drive  string   // makes this machine's absolute paths absolute for them
}

// targets begins a test of Linux on amd64, 386 and arm64, and of Windows.
func targets(t *testing.T) []target {
	t.Helper()
	if *platformsDir == "" {
		t.Skip("runs in scripts/platforms-test.sh")
	}
	quickTier(t)
	all := []target{
		{name: "linux-amd64"},
		{name: "linux-386"},
		{name: "windows-amd64", suffix: ".exe", within: []string{"wine"}, drive: "Z:"},
		{name: "linux-arm64", within: []string{"qemu-aarch64-static"}},
	}
	for i := range all {
		all[i].dir = filepath.Join(*platformsDir, all[i].name)
	}
	return all
}

func (p target) program(name string) string { return filepath.Join(p.dir, name+p.suffix) }

// assign makes d run on the platform. It disables gossip, because Go's UDP sockets fail under Wine 8.
func (p target) assign(d *chordd) {
	d.name, d.program, d.within = p.name, p.program("chordd"), p.within
	d.args = append(d.args, "--gossip", "off")
}

// newServer prepares a single server on the platform.
func (p target) newServer(t *testing.T, args ...string) *chordd {
	d := newChordd(t, p.name, append(args, "--vnodes", "2")...)
	d.enableFrontends()
	p.assign(d)
	return d
}

// run runs one of the platform's programs until it exits.
func (p target) run(t *testing.T, program string, args ...string) output {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience(time.Minute))
	defer cancel()
	command := slices.Concat(p.within, []string{p.program(program)}, args)
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	var stdout, stderr bytes.Buffer
	cmd.Env, cmd.Dir, cmd.Stdout, cmd.Stderr = environment(), t.TempDir(), &stdout, &stderr
	if err := cmd.Run(); cmd.ProcessState == nil || ctx.Err() != nil {
		t.Fatalf("%v: %v\n%s", command, err, &stderr)
	}
	return output{stdout.String(), stderr.String(), cmd.ProcessState.ExitCode()}
}

// must is run for a command that has to succeed.
func (p target) must(t *testing.T, program string, args ...string) string {
	t.Helper()
	out := p.run(t, program, args...)
	if out.code != 0 {
		t.Fatalf("%s: %s %v: exit code %d\n%s", p.name, program, args, out.code, out.stderr)
	}
	return out.stdout
}

// wantPrivate checks that other users have no access to files that the platform's programs have created.
func (p target) wantPrivate(t *testing.T, paths ...string) {
	t.Helper()
	var others os.FileMode = 0o077
	if slices.Contains(p.within, "wine") {
		others = 0o007 // Wine stores an entry for the current user as the permissions of both the user and the group
	}
	for _, path := range paths {
		info, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		if info.Mode().Perm()&others != 0 {
			t.Errorf("%s has the mode %v, want no access for other users", path, info.Mode())
		}
	}
}
