package chord_test

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord"
	"github.com/chordkv/chord/internal/testutil/freeport"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/rpc/access"
)

// An encrypted ring of programs: one has the secret, another a token until it has joined, and clients have tokens, or
// may read the secret.
func TestEncryptedRing(t *testing.T) { memnet.Bubble(t, testEncryptedRing) }

func testEncryptedRing(t *testing.T) {
	secret := access.NewSecret()
	keys := access.NewKeys([]access.Secret{secret})
	token := func(g access.Grant) string {
		made, err := keys.NewToken(g, time.Now(), time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		return made.Text()
	}
	file, data := filepath.Join(t.TempDir(), "secret"), filepath.Join(t.TempDir(), "data")
	if err := os.WriteFile(file, []byte(secret.Hex()+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	one := start(t, chord.Config{SecretFile: file})
	joining := chord.Config{Data: data, Join: []string{one.Addr()}, Token: token(access.Grant{Role: access.Process})}
	two := start(t, joining)
	if err := two.Put(t.Context(), "app/hello", []byte("world")); err != nil {
		t.Fatal(err)
	}

	web := token(access.Grant{Role: access.Client, Name: "web", Read: []string{"app/"}})
	t.Setenv(access.TokenVariable, web)
	for _, who := range []string{web, file, data, ""} {
		c, err := chord.DialAs(who, one.Addr())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if got, err := c.Get(t.Context(), "app/hello"); string(got) != "world" {
			t.Errorf("got %q, %v", got, err)
		}
		if _, err := c.Get(t.Context(), "other"); (who == web || who == "") != errors.Is(err, chord.ErrDenied) {
			t.Errorf("another key: %v", err)
		}
	}
	plain, err := chord.Dial(one.Addr())
	if err != nil {
		t.Fatal(err)
	}
	defer plain.Close()
	if _, err := plain.Get(t.Context(), "app/hello"); !errors.Is(err, chord.ErrLogin) {
		t.Errorf("in plaintext: %v", err)
	}

	foreign, err := access.NewKeys([]access.Secret{{1}}).NewToken(access.Grant{Role: access.Client, Name: "web", All: access.WriteAll}, time.Now(), 0)
	if err != nil {
		t.Fatal(err)
	}
	for addr, who := range map[string]string{one.Addr(): foreign.Text(), start(t, chord.Config{}).Addr(): web} {
		c, err := chord.DialAs(who, addr)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		err = c.Put(t.Context(), "app/hello", []byte("world"))
		if !errors.Is(err, chord.ErrStranger) || errors.Is(err, access.ErrPlaintext) != (who == web) || errors.Is(err, chord.ErrUnknown) {
			t.Errorf("to a stranger: %v", err)
		}
	}

	if err := two.Close(); err != nil {
		t.Fatal(err)
	}
	joining.Token = ""
	if got, err := start(t, joining).Get(t.Context(), "app/hello"); string(got) != "world" {
		t.Errorf("back without a token: got %q, %v", got, err)
	}
	if _, err := chord.Start(t.Context(), chord.Config{Listen: "127.0.0.1:0", SecretFile: data}); err == nil || !strings.Contains(err.Error(), "Config.SecretFile") {
		t.Errorf("a wrong file: %v", err)
	}
}

// A program opens no new ring to other machines in plaintext unless it asks for that. One that goes on with such a ring
// need not ask.
func TestPlaintextIsAskedFor(t *testing.T) { memnet.Bubble(t, testPlaintextIsAskedFor) }

func testPlaintextIsAskedFor(t *testing.T) {
	own := freeport.Take(t)
	_, port, _ := net.SplitHostPort(own)
	cfg := chord.Config{Listen: "0.0.0.0:" + port, Advertise: own, Data: t.TempDir()}
	_, err := chord.Start(t.Context(), cfg)
	if err == nil || !strings.Contains(err.Error(), "Config.Insecure") || !strings.Contains(err.Error(), "DialAs") {
		t.Fatalf("got %v, want an error that says how to ask", err)
	}
	cfg.Insecure = true
	r := start(t, cfg)
	if err := r.Close(); err != nil {
		t.Fatal(err)
	}
	cfg.Insecure = false
	start(t, cfg)
}
