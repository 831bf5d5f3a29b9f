package main

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/access"
)

// TestWhoIsMeant: which context a command line takes, or plaintext, and whom it then calls.
func TestContextSelection(t *testing.T) {
	const secure, plain, warned, refused = "secure", "plaintext", "plaintext, with a warning", "refused"
	token := tokenOf(t, ringSecret, webGrant, time.Now(), 0)
	some, none := access.NewContexts(filepath.Join(t.TempDir(), "some")), access.NewContexts(filepath.Join(t.TempDir(), "none"))
	unused := access.NewContexts(filepath.Join(t.TempDir(), "unused"))
	parsed, err := access.ParseToken(token)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []access.Contexts{some, unused} {
		for _, name := range []string{"prod", "here"} {
			addr := map[string]string{"prod": "10.0.0.1:7400", "here": "127.0.0.1:7500"}[name]
			if err := c.Save(&access.Context{Name: name, Ring: name, Servers: []string{addr}, Token: parsed}); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := some.Use("prod"); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		contexts access.Contexts
		line     string
		token    string
		want     string
		server   string
	}{
		{some, "get k", "", secure, "10.0.0.1:7400"},
		{some, "get k --server 10.0.0.2", "", secure, "10.0.0.2:7400"},
		{some, "get k --server 127.0.0.1", "", plain, "127.0.0.1:7400"},
		{some, "get k --server localhost", "", plain, "localhost:7400"},
		{some, "get k --server 127.0.0.1:7500", "", secure, "127.0.0.1:7500"},
		{some, "get k --server 127.0.0.1,10.0.0.2", "", secure, "127.0.0.1:7400"},
		{some, "get k --context here", "", secure, "127.0.0.1:7500"},
		{some, "get k --context test", "", refused, ""},
		{some, "get k --insecure --server 10.0.0.1", "", plain, "10.0.0.1:7400"},
		{some, "get k --server 127.0.0.1", token, secure, "127.0.0.1:7400"},
		{unused, "get k", "", plain, "127.0.0.1:7400"},
		{unused, "get k --server 10.0.0.1", "", secure, "10.0.0.1:7400"},
		{unused, "get k --server 10.0.0.2", "", refused, ""},
		{none, "get k", "", plain, "127.0.0.1:7400"},
		{none, "get k --server 10.0.0.1", "", warned, "10.0.0.1:7400"},
		{none, "get k --server 10.0.0.1 --insecure", "", plain, "10.0.0.1:7400"},
		{none, "get k", token[:80], refused, ""},
	} {
		w := newWorld()
		w.contexts = tt.contexts
		w.env[access.TokenVariable] = tt.token
		got, server := refused, ""
		w.dial = func(cfg rpc.ClientConfig) (client, error) {
			if got, server = plain, cfg.Servers[0]; cfg.Access != nil {
				got = secure
			}
			return w.ring, nil
		}
		code := w.chord(t, strings.Fields(tt.line)...)
		if got == plain && strings.Contains(w.err.String(), "Warning") {
			got = warned
		}
		if got != tt.want || server != tt.server || got == refused && code != cli.ExitUsage {
			t.Errorf("%s (token: %v): got %s at %s, exit code %d, want %s at %s\n%s", tt.line, tt.token != "", got, server, code, tt.want, tt.server, w.err.String())
		}
	}
}
