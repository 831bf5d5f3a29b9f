package main

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/input/shell"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/rpc/access"
)

// typing returns a terminal at which a user enters the lines, and then Ctrl-D.
func typing(lines ...string) func(context.Context) (string, error) {
	return func(context.Context) (line string, err error) {
		if len(lines) == 0 {
			return "", io.EOF
		}
		line, lines = lines[0], lines[1:]
		return line, nil
	}
}

func joinToken(t *testing.T, secret access.Secret) access.Token {
	token, err := access.NewKeys([]access.Secret{secret}).NewToken(access.Grant{Role: access.Process}, time.Now(), time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	return token
}

func TestJoinAsksForToken(t *testing.T) {
	const prompt = "Paste a join token"
	encryptedRing := func(t *testing.T) (addr, token string) {
		secret, file := access.Secret{1}, filepath.Join(t.TempDir(), "secret")
		if err := os.WriteFile(file, []byte(secret.Hex()+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		return startHere(t, inMemory("--secret-file", file)...).ready(t)["advertise"], joinToken(t, secret).Text()
	}
	memnet.Run(t, "only at the first start", func(t *testing.T) {
		seed, token := encryptedRing(t)
		args := alone(t, "--join", seed)
		for i, terminal := range [][]string{{token[:22], token[22:] + " "}, nil} {
			d := startHereWith(t, environment{args: args, readHidden: typing(terminal...)})
			d.ready(t)
			log := d.log.text()
			if strings.Contains(log, prompt) != (i == 0) || strings.Contains(log, "needs a token") || strings.Contains(log, token[22:]) {
				t.Errorf("start %d: want a prompt only at the first start, no error and no token", i)
			}
			d.stop(t)
		}
	})
	memnet.Run(t, "with TLS", func(t *testing.T) {
		seed, token := encryptedRing(t)
		startHereWith(t, environment{args: inMemory("--join", seed, "--tls", "on"), readHidden: typing(token)}).ready(t)
	})
	memnet.Run(t, "not for a plaintext ring", func(t *testing.T) {
		seed := startHere(t, inMemory()...).ready(t)["advertise"]
		startHereWith(t, environment{args: inMemory("--join", seed), readHidden: typing()}).ready(t)
	})
	for name, test := range map[string]struct {
		terminal func(context.Context) (string, error)
		want     string
	}{
		"no terminal": {nil, "chordd: joining needs a token"},
		"empty line":  {typing(""), "chordd: joining needs a token"},
		"Ctrl-D":      {typing(), "chordd: joining needs a token"},
		"other text":  {typing("hello"), "the token is corrupt"},
	} {
		memnet.Run(t, name, func(t *testing.T) {
			d := startHereWith(t, environment{args: inMemory("--join", "127.0.0.1:1", "--tls", "on"), readHidden: test.terminal})
			code := d.exit(t)
			if log := d.log.text(); code != cli.ExitUsage || !strings.Contains(log, test.want) || strings.Contains(log, prompt) != (test.terminal != nil) {
				t.Errorf("exit code %d, want 2, %q, and a prompt only at a terminal", code, test.want)
			}
		})
	}
	memnet.Run(t, "Ctrl-C", func(t *testing.T) {
		d := startHereWith(t, environment{args: inMemory("--join", "127.0.0.1:1", "--tls", "on"), readHidden: func(ctx context.Context) (string, error) {
			<-ctx.Done()
			return "", context.Cause(ctx)
		}})
		d.awaitMatch(t, prompt)
		d.signal(syscall.SIGINT)
		if code := d.exit(t); code != cli.ExitInterrupted {
			t.Errorf("exit code %d, want %d", code, cli.ExitInterrupted)
		}
	})
}

// A typed token selects the listen address like one in the environment. Otherwise no other machine could connect.
func TestTypedTokenChoosesAddress(t *testing.T) {
	s := newSettings()
	if err := s.load([]string{"CHORDD_JOIN=127.0.0.1:7410", "CHORDD_DATA=" + t.TempDir()}); err != nil {
		t.Fatal(err)
	}
	err := s.askForToken(t.Context(), environment{stderr: io.Discard, readHidden: typing(joinToken(t, access.Secret{1}).Text())})
	if got, want := s.origin(flagListen), "local address on the route to --join"; err != nil || got != want {
		t.Errorf("the origin of --listen is %q, want %q; error: %v", got, want, err)
	}
}

func TestShowToken(t *testing.T) {
	token := joinToken(t, access.Secret{1})
	for local, wanted := range map[shell.Shell][]string{
		shell.POSIX:      {"\n  CHORDD_TOKEN=" + token.Text() + " chordd --join '[fd00::1]:7400'\n", `On Windows, run only chordd --join "[fd00::1]:7400" and`},
		shell.PowerShell: {"\n  chordd --join \"[fd00::1]:7400\"\n", "\n  " + token.Text() + "\n"},
	} {
		var screen strings.Builder
		showToken(&screen, local, token, "[fd00::1]:7400")
		for _, want := range wanted {
			if !strings.Contains(screen.String(), want) {
				t.Errorf("%q is missing in:\n%s", want, &screen)
			}
		}
	}
}
