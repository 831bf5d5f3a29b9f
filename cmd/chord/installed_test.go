package main

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/host"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/access"
)

// TestInstalledServer checks which server and credentials a command uses on a machine that has a configured server.
func TestInstalledServer(t *testing.T) {
	const plain, operator, client = "plaintext", "operator:local", "a token"
	dir := t.TempDir()
	t.Chdir(dir)
	for name, text := range map[string]string{
		"secret":                  ringSecret.Hex(),
		"data/" + access.FileName: string((&access.File{Secrets: []access.Secret{ringSecret}, Names: access.NewKeys([]access.Secret{ringSecret}).Names(), Listen: "10.0.0.7:7410"}).Encode()),
		"plain/identity":          "",
		"data.yaml":               "data: data\nlisten: 10.0.0.1:7400\njoin: [dns://ring, 10.0.0.2, 10.0.0.3:7400]\nreplicas: 3\n",
		"file.yaml":               "\ufeffdata: plain\r\nlisten: \":7500\"\r\nsecret-file: secret\r\njoin: 10.0.0.2,10.0.0.3\r\n",
		"joined.yaml":             "data: data\n",
		"plain.yaml":              "data: plain\nlisten: 0.0.0.0:7600\ninsecure: true\n",
		"comments.yaml":           "# listen: 10.0.0.1:7400\n",
		"broken.yaml":             "listen: [\n",
	} {
		if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	token := tokenOf(t, ringSecret, webGrant, time.Now(), 0)
	parsed, err := access.ParseToken(token)
	if err != nil {
		t.Fatal(err)
	}
	saved := access.NewContexts(filepath.Join(dir, "contexts"))
	if err := saved.Save(&access.Context{Name: "prod", Ring: "prod", Servers: []string{"10.0.9.1:7400"}, Token: parsed}); err != nil {
		t.Fatal(err)
	}
	if err := saved.Use("prod"); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		config, flags, variable string
		contexts                access.Contexts
		who, server             string
	}{
		{config: "data.yaml", who: operator, server: "10.0.0.1:7400"},
		{config: "file.yaml", who: operator, server: "127.0.0.1:7500"},
		{config: "joined.yaml", who: operator, server: "10.0.0.7:7410"},
		{config: "plain.yaml", who: plain, server: "127.0.0.1:7600"},
		{config: "comments.yaml", who: plain, server: "127.0.0.1:7400"},
		{config: "broken.yaml", who: plain, server: "127.0.0.1:7400"},
		{config: "missing.yaml", who: plain, server: "127.0.0.1:7400"},
		{config: "data.yaml", variable: "CHORDD_CONFIG=file.yaml", who: operator, server: "127.0.0.1:7500"},
		{config: "data.yaml", variable: "CHORDD_CONFIG=" + os.DevNull, who: plain, server: "127.0.0.1:7400"},

		// The secret is used only for servers that the file lists.
		{config: "data.yaml", flags: "--server 10.0.0.2", who: operator, server: "10.0.0.2:7400"},
		{config: "file.yaml", flags: "--server 10.0.0.3", who: operator, server: "10.0.0.3:7400"},
		{config: "data.yaml", flags: "--server 10.0.0.2,10.0.0.9", who: plain, server: "10.0.0.2:7400"},
		{config: "data.yaml", flags: "--server 127.0.0.1", who: plain, server: "127.0.0.1:7400"},
		{config: "data.yaml", variable: "CHORD_SERVER=10.0.0.9", who: plain, server: "10.0.0.9:7400"},

		// The user's own choices win. The file only supplies an address that they lack.
		{config: "data.yaml", flags: "--insecure", who: plain, server: "127.0.0.1:7400"},
		{config: "data.yaml", contexts: saved, who: client, server: "10.0.9.1:7400"},
		{config: "data.yaml", contexts: saved, flags: "--server 10.0.0.1", who: client, server: "10.0.0.1:7400"},
		{config: "data.yaml", variable: "CHORD_CONTEXT=data", who: operator, server: "10.0.0.7:7410"},
		{config: "data.yaml", variable: "CHORD_CONTEXT=secret", who: operator, server: "10.0.0.1:7400"},
		{config: "data.yaml", variable: "CHORD_TOKEN=" + token, who: client, server: "10.0.0.1:7400"},
	} {
		w := newWorld()
		w.serverConfig, w.contexts = tt.config, tt.contexts
		name, value, _ := strings.Cut(tt.variable, "=")
		w.env[name] = value
		var server string
		w.dial = recordServer(w, &server)
		w.chord(t, strings.Fields("get k "+tt.flags)...)
		who := plain
		if w.identity != nil && w.identity.Token.Text() == token {
			who = client
		} else if w.identity != nil {
			who = w.identity.Token.Grant.String()
		}
		if who != tt.who || server != tt.server {
			t.Errorf("%s %s %.30s: got %s at %s, want %s at %s\n%s", tt.config, tt.flags, tt.variable, who, server, tt.who, tt.server, w.err.String())
		}
	}
}

// recordServer returns a dial function that notes the first address.
func recordServer(w *world, server *string) func(rpc.ClientConfig) (client, error) {
	return func(cfg rpc.ClientConfig) (client, error) {
		*server = cfg.Servers[0]
		return w.ring, nil
	}
}

// The server in the working directory is the last choice.
func TestServerBeside(t *testing.T) { memnet.Bubble(t, testServerBeside) }

func testServerBeside(t *testing.T) {
	const beside, usual = "127.0.0.2:7410", "127.0.0.1:7400"
	for name, tt := range map[string]struct {
		listen, flags, variable string
		defaultRuns             bool
		server                  string
		login                   bool
	}{
		"nothing else":      {listen: beside, server: beside, login: true},
		"on all addresses":  {listen: ":7400", server: usual, login: true},
		"another machine":   {listen: "elsewhere:7400", server: usual},
		"default server":    {listen: beside, defaultRuns: true, server: usual},
		"same address":      {listen: ":7400", defaultRuns: true, server: usual},
		"named server":      {listen: beside, flags: "--server 127.0.0.1", server: usual},
		"named member":      {listen: beside, flags: "--server 10.0.0.2:7400", server: "10.0.0.2:7400", login: true},
		"named outsider":    {listen: beside, flags: "--server 10.0.0.3:7400", server: "10.0.0.3:7400"},
		"insecure":          {listen: beside, flags: "--insecure", server: usual},
		"another directory": {listen: beside, variable: "CHORDD_DATA=other", server: usual},
		"token":             {listen: beside, variable: "CHORD_TOKEN=" + tokenOf(t, ringSecret, webGrant, time.Now(), 0), server: usual, login: true},
	} {
		t.Chdir(t.TempDir())
		saved := access.File{Secrets: []access.Secret{ringSecret}, Listen: tt.listen}
		if err := errors.Join(os.Mkdir("chord-data", 0o700), os.WriteFile("chord-data/"+access.FileName, saved.Encode(), 0o600)); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile("chord-data/chord.json", []byte(`{"peers": ["10.0.0.2:7400"]}`), 0o600); err != nil {
			t.Fatal(err)
		}
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		if tt.defaultRuns {
			cfg := host.DefaultConfig()
			cfg.Store, cfg.Admin = host.StoreMemory, host.Off
			running.Go(func() { _ = host.Run(ctx, ctx, cfg, host.Options{}) }) // a failure changes the choice
			time.Sleep(time.Second)
		}
		w := newWorld()
		variable, value, _ := strings.Cut(tt.variable, "=")
		w.env[variable] = value
		var server string
		w.dial = recordServer(w, &server)
		w.chord(t, strings.Fields("get k "+tt.flags)...)
		if login := w.identity != nil; server != tt.server || login != tt.login {
			t.Errorf("%s: got %s (login: %v), want %s (%v)\n%s", name, server, login, tt.server, tt.login, w.err.String())
		}
		stop()
		running.Wait()
	}
}

// A peer with --work-offline is found on the loopback address. Another peer of its ring there is not taken for it.
func TestOfflinePeerBeside(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		t.Chdir(t.TempDir())
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer stop()
		cfg := host.PeerToPeerConfig()
		cfg.Listen, cfg.Admin, cfg.Data, cfg.WorkOffline, cfg.TLS = "127.0.0.1:7410", host.Off, "chord-data", true, host.TLSOn
		running.Go(func() { _ = host.Run(ctx, ctx, cfg, host.Options{}) }) // a failure changes the choice
		time.Sleep(time.Second)
		saved, err := access.ReadFile(cfg.Data)
		if err != nil {
			t.Fatal(err)
		}
		saved.Listen = "10.0.0.2:7410"
		if err := errors.Join(os.Mkdir("other", 0o700), os.WriteFile("other/chord.json", []byte(`{"process": "01"}`), 0o600)); err != nil {
			t.Fatal(err)
		}
		for dir, want := range map[string]string{cfg.Data: cfg.Listen, "other": saved.Listen} {
			if err := os.WriteFile(dir+"/"+access.FileName, saved.Encode(), 0o600); err != nil {
				t.Fatal(err)
			}
			w := newWorld()
			w.env["CHORDD_DATA"] = dir
			var server string
			w.dial = recordServer(w, &server)
			if w.chord(t, "get", "k"); server != want || w.identity == nil {
				t.Errorf("%s: got %s (login: %v), want %s with a login", dir, server, w.identity != nil, want)
			}
		}
	})
}

// Doctor's commands name the server in the working directory by its advertised address, which the directory lacks.
func TestAdvertisedServerBeside(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		t.Chdir(t.TempDir())
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer stop()
		cfg := host.PeerToPeerConfig()
		cfg.Listen, cfg.Advertise, cfg.Admin, cfg.Data, cfg.TLS = "127.0.0.1:7410", "10.0.0.1:7410", host.Off, "chord-data", host.TLSOn
		running.Go(func() { _ = host.Run(ctx, ctx, cfg, host.Options{}) }) // a failure changes the choice
		time.Sleep(time.Second)
		for addr, want := range map[string]bool{cfg.Advertise: true, "10.0.0.3:7410": false} {
			w := newWorld()
			w.dial = recordServer(w, new(string))
			w.chord(t, "get", "k", "--server", addr)
			if got := w.identity != nil; got != want {
				t.Errorf("--server %s: got a login: %t, want %t\n%s", addr, got, want, w.err.String())
			}
		}
	})
}
