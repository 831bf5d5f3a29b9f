package host

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/chordkv/chord/internal/base/network"
	"github.com/chordkv/chord/internal/testutil/freeport"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/access"
)

// running is a process that Run serves.
type running struct {
	addr  string
	joins access.Token // if it has begun an encrypted ring
	end   func() error
}

// start runs a process until it is a member, or has failed.
func start(t *testing.T, cfg Config) (running, error) {
	t.Helper()
	var r running
	ready, done := make(chan *rpc.Here, 1), make(chan error, 1)
	stop, cancel := context.WithCancel(context.Background())
	go func() {
		done <- Run(stop, context.Background(), cfg, Options{
			TuneStore: smallStore,
			Founded:   func(_ []access.Secret, joins access.Token, _ string) { r.joins = joins }, // called before Ready
			Ready:     func(here *rpc.Here) { ready <- here },
		})
	}()
	r.end = func() error {
		cancel()
		err := <-done
		done <- err
		return err
	}
	t.Cleanup(func() { _ = r.end() })
	select {
	case here := <-ready:
		r.addr = here.Addr
	case err := <-done:
		done <- err
		return r, err
	case <-time.After(time.Minute):
		t.Fatal("not a member after a minute")
	}
	return r, nil
}

func onDisk(t *testing.T) Config {
	cfg := inMemory()
	cfg.Listen, cfg.Gossip = freeport.Take(t), "127.0.0.1:0"
	cfg.Store, cfg.Data, cfg.Sync = StorePebble, t.TempDir(), "never"
	return cfg
}

func mustStart(t *testing.T, cfg Config) running {
	t.Helper()
	r, err := start(t, cfg)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// TestEncryptedRing is the story of a ring that others can reach: the first process, the second by its token, a client
// by another, and all of them once more after a stop, without any token.
func TestEncryptedRing(t *testing.T) { memnet.Bubble(t, testEncryptedRing) }

func testEncryptedRing(t *testing.T) {
	one, two := onDisk(t), onDisk(t)
	one.TLS = TLSOn
	a := mustStart(t, one)
	two.Join, two.Token = []string{a.addr}, a.joins.Text()
	b := mustStart(t, two)

	kept, err := access.ReadFile(two.Data)
	if err != nil {
		t.Fatal(err)
	}
	shown, err := access.NewKeys(kept.Secrets).NewToken(access.Grant{Role: access.Client, Name: "web", All: access.WriteAll}, time.Now(), 0)
	if err != nil {
		t.Fatal(err)
	}
	client := func(addr string, pass *access.Pass) *rpc.Client {
		cfg := rpc.DefaultClientConfig(addr)
		cfg.Access = pass
		c, err := rpc.NewClient(cfg)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Close() })
		return c
	}
	if _, err := client(b.addr, shown.Pass()).Put(t.Context(), []byte("hello"), []byte("world"), node.LevelQuorum); err != nil {
		t.Fatal(err)
	}
	if _, err := client(a.addr, nil).Get(t.Context(), []byte("hello"), node.LevelQuorum); err == nil || !strings.Contains(err.Error(), "requires TLS") {
		t.Errorf("without a token: %v", err)
	}

	for _, r := range []running{a, b} {
		if err := r.end(); err != nil {
			t.Error(err)
		}
	}
	one.Listen, one.TLS = a.addr, TLSAuto // its secret is enough
	two.Listen, two.Join, two.Token = b.addr, nil, ""
	again := make(chan error)
	for _, cfg := range []Config{one, two} {
		go func() {
			_, err := start(t, cfg)
			again <- err
		}()
	}
	if err := errors.Join(<-again, <-again); err != nil {
		t.Fatal(err)
	}
	got, err := client(a.addr, shown.Pass()).Get(t.Context(), []byte("hello"), node.LevelQuorum)
	if err != nil || string(got.Value) != "world" {
		t.Errorf("after a stop of all: %q, %v", got.Value, err)
	}
}

// TestRefusedAccess: a process that is started with the wrong secrets ends, and says what to do.
func TestRefusedAccess(t *testing.T) { memnet.Bubble(t, testRefusedAccess) }

func testRefusedAccess(t *testing.T) {
	encrypted := onDisk(t)
	encrypted.TLS = TLSOn
	a := mustStart(t, encrypted)
	plain := mustStart(t, inMemory())
	file := func(text string) string {
		name := filepath.Join(t.TempDir(), "secret")
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return name
	}
	used := onDisk(t)
	used.SecretFile = file((access.Secret{2}).Hex())
	if err := mustStart(t, used).end(); err != nil {
		t.Fatal(err)
	}
	web, err := access.NewKeys([]access.Secret{{1}}).NewToken(access.Grant{Role: access.Client, Name: "web", All: access.ReadAll}, time.Now(), 0)
	if err != nil {
		t.Fatal(err)
	}
	foreign, err := access.NewKeys([]access.Secret{{1}}).NewToken(access.Grant{Role: access.Process}, time.Now(), time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	kept, err := access.ReadFile(encrypted.Data)
	if err != nil {
		t.Fatal(err)
	}
	nobody, err := network.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer nobody.Close()
	go func() {
		for conn, err := nobody.Accept(); err == nil; conn, err = nobody.Accept() {
			_, _ = io.WriteString(conn, "220 mail\r\n")
			_, _ = io.Copy(io.Discard, conn) // an earlier close could fail the client's first write, before it reads the greeting
			_ = conn.Close()
		}
	}()
	over, err := access.NewKeys(kept.Secrets).NewToken(access.Grant{Role: access.Process}, time.Now().Add(-time.Hour), time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	for name, tt := range map[string]struct {
		change func(*Config)
		want   string
	}{
		"no token":                     {func(c *Config) { c.TLS, c.Join = TLSOn, []string{a.addr} }, `joining needs a token: run "chordd token"`},
		"plaintext joins encrypted":    {func(c *Config) { c.Join = []string{a.addr} }, `joining needs a token: run "chordd token"`},
		"encrypted joins plaintext":    {func(c *Config) { c.SecretFile, c.Join = file((access.Secret{1}).Hex()), []string{plain.addr} }, plain.addr + " is a plaintext ring"},
		"a client's token":             {func(c *Config) { c.Token, c.Join = web.Text(), []string{a.addr} }, `this token is for client "web", not for a server`},
		"a token of another ring":      {func(c *Config) { c.Token, c.Join = foreign.Text(), []string{a.addr} }, "the server belongs to ring"},
		"a token for a plaintext ring": {func(c *Config) { c.Token, c.Join = foreign.Text(), []string{plain.addr} }, plain.addr + " is a plaintext ring"},
		"a token for no process":       {func(c *Config) { c.Token, c.Join = foreign.Text(), []string{nobody.Addr().String()} }, nobody.Addr().String() + " does not speak TLS"},
		"a token that has ended":       {func(c *Config) { c.Token, c.Join = over.Text(), []string{a.addr} }, `create a new one with "chordd token"`},
		"half a token":                 {func(c *Config) { c.Token, c.Join = foreign.Text()[:83], []string{a.addr} }, "the token is corrupt: it has 83 characters, but should have 84"},
		"insecure with a secret":       {func(c *Config) { c.Insecure, c.SecretFile = true, file((access.Secret{1}).Hex()) }, "remove --insecure"},
		"no secret":                    {func(c *Config) { c.SecretFile = file("changeme") }, "to generate a secret, run: openssl rand -hex 32"},
		"secret drawn anew":            {func(c *Config) { c.Data, c.SecretFile = used.Data, file((access.Secret{1}).Hex()) }, "keep the current secret as the second line"},
		"secret file forgotten":        {func(c *Config) { c.Data = used.Data }, "give that file with --secret-file"},
		"bootstrap without the secret": {func(c *Config) { c.TLS, c.Bootstrap, c.Join = TLSOn, 3, []string{a.addr} }, "need the same --secret-file"},
	} {
		cfg := onDisk(t)
		tt.change(&cfg)
		_, err := start(t, cfg)
		var refused *AccessError
		if !errors.As(err, &refused) || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: got %v, want an AccessError with %q", name, err, tt.want)
		}
	}
}

// TestReadableSecret: a process takes a secret file that everybody may read, as some orchestrators make it, and warns.
func TestReadableSecret(t *testing.T) {
	for mode, warns := range map[os.FileMode]bool{0o600: false, 0o440: false, 0o644: true} {
		var log bytes.Buffer
		p := &secretSource{log: zerolog.New(&log)}
		p.cfg.SecretFile = filepath.Join(t.TempDir(), "secret")
		if err := errors.Join(os.WriteFile(p.cfg.SecretFile, []byte(access.Secret{1}.Hex()), 0o600), os.Chmod(p.cfg.SecretFile, mode)); err != nil {
			t.Fatal(err)
		}
		if _, err := p.secrets(t.Context(), access.File{}); err != nil {
			t.Error(err)
		}
		if strings.Contains(log.String(), "is readable by all users") != warns || strings.Contains(log.String(), "0100") {
			t.Errorf("mode %o: %s", mode, log.String())
		}
	}
}

// TestOneByOne: processes of a plaintext ring that are restarted with a secret wait until all are stopped, and say so.
func TestOneByOne(t *testing.T) { memnet.Bubble(t, testOneByOne) }

func testOneByOne(t *testing.T) {
	first := mustStart(t, onDisk(t))
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte((access.Secret{1}).Hex()), 0o600); err != nil {
		t.Fatal(err)
	}
	var settings [2]Config
	var plain [2]running
	for i := range settings {
		settings[i] = onDisk(t)
		settings[i].Join = []string{first.addr}
		plain[i] = mustStart(t, settings[i])
	}
	want := first.addr + " is a plaintext server of this ring; to turn encryption on or off, stop all servers"
	stop, cancel := context.WithCancel(t.Context())
	defer cancel()
	for i, cfg := range settings {
		if err := plain[i].end(); err != nil {
			t.Fatal(err)
		}
		cfg.Listen, cfg.Join, cfg.SecretFile = plain[i].addr, nil, secret
		said, done := make(chan struct{}), make(chan error, 1)
		tell := sync.OnceFunc(func() { close(said) })
		go func() {
			done <- Run(stop, context.Background(), cfg, Options{
				TuneStore: smallStore,
				Ready:     func(*rpc.Here) { t.Error("it has taken up the ring") },
				Outside: func(err error) {
					if strings.Contains(err.Error(), want) {
						tell()
					}
				},
			})
		}()
		defer func() { cancel(); <-done }()
		select {
		case <-said:
		case <-time.After(time.Minute):
			t.Fatalf("it does not say that %s", want)
		}
	}
}

// TestRefusedByTheRing: a process that is not taken for what it says that it is does not try on.
func TestRefusedByTheRing(t *testing.T) {
	said := &access.Refusal{Text: "certificate of process 7d, but it says that it is 41", Err: access.ErrDenied}
	err := (&encryption{local: new(rpc.Local)}).explainHello(t.Context(), "10.0.0.1:7400", said)
	if !errors.Is(err, node.ErrEncryption) || err.Error() != "refused: "+said.Text {
		t.Errorf("got %v", err)
	}
}

// TestReplacedMeanwhile: a process that was away while the secret was replaced does not take up the ring by itself. It
// comes back with a new token.
func TestReplacedMeanwhile(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Bubble(t, testReplacedMeanwhile)
}

func testReplacedMeanwhile(t *testing.T) {
	stays, away := onDisk(t), onDisk(t)
	stays.TLS = TLSOn
	a := mustStart(t, stays)
	away.Join, away.Token = []string{a.addr}, a.joins.Text()
	b := mustStart(t, away)
	if err := errors.Join(b.end(), a.end()); err != nil {
		t.Fatal(err)
	}
	next := access.Secret{2}
	stays.SecretFile = filepath.Join(t.TempDir(), "secret")
	if err := errors.Join(os.Remove(filepath.Join(stays.Data, access.FileName)), os.WriteFile(stays.SecretFile, []byte(next.Hex()), 0o600)); err != nil {
		t.Fatal(err)
	}
	mustStart(t, stays)

	away.Join = nil // its first token has stayed in its settings
	said, done := make(chan struct{}), make(chan error, 1)
	tell := sync.OnceFunc(func() { close(said) })
	stop, cancel := context.WithCancel(t.Context())
	defer cancel()
	go func() {
		done <- Run(stop, context.Background(), away, Options{
			TuneStore: smallStore,
			Ready:     func(*rpc.Here) { t.Error("it has taken up the ring") },
			Outside: func(err error) {
				if strings.Contains(err.Error(), a.addr+" has a different secret for this ring") {
					tell()
				}
			},
		})
	}()
	select {
	case <-said:
	case <-time.After(time.Minute):
		t.Error("it does not say why it is outside")
	}
	cancel()
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	token, err := access.NewKeys([]access.Secret{next}).NewToken(access.Grant{Role: access.Process}, time.Now(), time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	away.Join, away.Token = []string{a.addr}, token.Text()
	mustStart(t, away)
}
