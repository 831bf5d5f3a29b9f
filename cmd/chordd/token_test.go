package main

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/host"
	"github.com/chordkv/chord/rpc/access"
)

// TestTokenCommand: whom a token is for, for how long, and what is refused.
func TestTokenCommand(t *testing.T) {
	file := filepath.Join(t.TempDir(), "secret")
	secret := access.Secret{1}
	if err := os.WriteFile(file, []byte(secret.Hex()+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	keys, now := access.NewKeys([]access.Secret{secret}), time.Now()
	for args, want := range map[string]struct {
		grant string
		lasts time.Duration
	}{
		"":                              {"process", time.Hour},
		"--ttl 24h":                     {"process", 24 * time.Hour},
		"--for client:web --write app/": {"login client:web write:app/", time.Hour},
		"--for client:shop --read a --read b --ttl never": {"client:shop read:a read:b", 0},
		"--for client:all --all --ttl 720h":               {"client:all write-all", 720 * time.Hour},
		"--for operator:alice":                            {"login operator:alice", time.Hour},
	} {
		code, stdout, stderr := runForTest(t, nil, append([]string{"token", "--secret-file", file}, strings.Fields(args)...)...)
		got, err := keys.Verify(strings.TrimSpace(stdout), now)
		if code != cli.ExitOK || err != nil {
			t.Errorf("%q: exit %d: %s, %v", args, code, stderr, err)
			continue
		}
		lasts := time.Duration(0)
		if !got.Ends.IsZero() {
			lasts = got.Ends.Sub(got.Made)
		}
		if got.Grant.String() != want.grant || lasts != want.lasts {
			t.Errorf("%q: %v for %v, want %v for %v", args, got.Grant, lasts, want.grant, want.lasts)
		}
	}
	for args, want := range map[string]string{
		"--for client:web":                  "access to keys; add --read, --write, --read-all or --all",
		"--for client:web --write=":         "the value is empty",
		"--for web --all":                   `must be for "process" (a server), "client:NAME" or "operator:NAME"`,
		"--for operator:alice --write app/": "an operator may use all keys",
		"--ttl never":                       "at most 24h0m0s for a server's join token",
		"--ttl soon":                        "or a duration of at least 1s",
	} {
		code, stdout, stderr := runForTest(t, nil, append([]string{"token", "--secret-file", file}, strings.Fields(args)...)...)
		if code != cli.ExitUsage || stdout != "" || !strings.Contains(stderr, want) {
			t.Errorf("%q: exit %d, %q, %q, want exit 2 and %q", args, code, stdout, stderr, want)
		}
	}
	if code, _, stderr := runForTest(t, nil, "token", "--data", t.TempDir()); code != cli.ExitPrecondition || !strings.Contains(stderr, "no ring secret found in") {
		t.Errorf("without a secret: exit %d, %s", code, stderr)
	}
	if code, stdout, _ := runForTest(t, nil, "secret", "--secret-file", file); code != cli.ExitOK || stdout != secret.Hex()+"\n" {
		t.Errorf("the secret: exit %d, %q", code, stdout)
	}
}

// TestRefusedAccess: a process that cannot be part of a ring as it was started ends with the code after which systemd
// does not try again.
func TestRefusedAccess(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(file, []byte("changeme\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	join := []string{"--join", "127.0.0.1:1"}
	for name, tt := range map[string]struct {
		args  []string
		token string
		want  string
	}{
		"no token":     {append(join, "--tls", "on"), "", `joining needs a token: run "chordd token" on one of the ring's machines`},
		"half a token": {join, "chordj1nmvhgitlfkatef4", "the token is corrupt: only 22 characters"},
		"no address":   {nil, "chordj1nmvhgitlfkatef4", ""},
		"no secret":    {[]string{"--secret-file", file}, "", "to generate a secret, run: openssl rand -hex 32"},
		"insecure":     {[]string{"--secret-file", file, "--insecure"}, "", "remove --insecure"},
	} {
		var stdout, stderr bytes.Buffer
		code := run(t.Context(), environment{
			args: alone(t, tt.args...), environ: []string{tokenVariable + "=" + tt.token}, stdout: &stdout, stderr: &stderr,
			signals: func() <-chan os.Signal { return nil },
		})
		if code != cli.ExitUsage || !strings.Contains(stderr.String(), tt.want) {
			t.Errorf("%s: exit %d, %s, want exit 2 and %q", name, code, stderr.String(), tt.want)
		}
	}
}

// TestWhereTheSecretIs: what tells the process where its secret is, tells its commands too, unless a flag does.
func TestWhereTheSecretIs(t *testing.T) {
	data, file := t.TempDir(), filepath.Join(t.TempDir(), "secret")
	kept := access.File{Secrets: []access.Secret{{1}}, Names: []string{(access.Secret{1}).Name()}}
	err := errors.Join(os.WriteFile(filepath.Join(data, access.FileName), kept.Encode(), 0o600), os.WriteFile(file, []byte("\ufeff"+(access.Secret{2}).Hex()+"\r\n"), 0o600))
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		environ, args []string
		want          access.Secret
	}{
		{[]string{"CHORDD_DATA=" + data}, nil, access.Secret{1}},
		{[]string{"CHORDD_DATA=" + data, "CHORDD_SECRET_FILE=" + file}, nil, access.Secret{2}},
		{[]string{"CHORDD_SECRET_FILE=" + file}, []string{"--data", data}, access.Secret{1}},
		{[]string{"CHORDD_DATA=" + data}, []string{"--secret-file", file}, access.Secret{2}},
	} {
		if code, got, stderr := runForTest(t, tt.environ, append([]string{"secret"}, tt.args...)...); code != cli.ExitOK || got != tt.want.Hex()+"\n" {
			t.Errorf("%v %v: exit %d, %q, %s", tt.environ, tt.args, code, got, stderr)
		}
	}
}

// TestTokenCommandOf: the log of a new ring names a command that finds its secret.
func TestTokenCommandOf(t *testing.T) {
	for want, cfg := range map[string]host.Config{
		"chordd token":                              {Data: "chord-data"},
		"chordd token --data /srv/one":              {Data: "/srv/one"},
		"chordd token --data '/srv/my ring'":        {Data: "/srv/my ring"},
		"chordd token --secret-file /run/ring/keys": {Data: "/var/lib/chord", SecretFile: "/run/ring/keys"},
	} {
		if got := tokenCommand(cfg); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
