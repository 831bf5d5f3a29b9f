package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/access"
)

var (
	ringSecret  = access.Secret{1}
	otherSecret = access.Secret{2}
)

// user is somebody with contexts of his own, and what is in his environment.
type user struct {
	t        *testing.T
	contexts access.Contexts
	env      map[string]string
}

func newUser(t *testing.T) *user {
	return &user{t, access.NewContexts(filepath.Join(t.TempDir(), "chord")), make(map[string]string)}
}

// run runs a command line with this on standard input, and wants an exit code.
func (u *user) run(want int, stdin, line string) (stdout, stderr string) {
	u.t.Helper()
	a, out, errs := realApp()
	a.stdin, a.contexts = strings.NewReader(stdin), u.contexts
	a.LookupEnv = testEnv(u.env)
	if got := a.run(u.t.Context(), strings.Fields(line)); got != want {
		u.t.Fatalf("chord %s: exit code: got %d, want %d\n%s%s", line, got, want, out, errs)
	}
	return out.String(), errs.String()
}

// refused runs a command line that is to fail with the exit code of a permission, a code for scripts, and this text.
func (u *user) refused(code, text, line string) {
	u.t.Helper()
	_, errs := u.run(cli.ExitPermission, "", line+" -o json")
	var got struct {
		Error struct{ Code, Message string }
	}
	if err := json.Unmarshal([]byte(errs), &got); err != nil || got.Error.Code != code || got.Error.Message != text {
		u.t.Errorf("chord %s:\ngot  %s: %s\nwant %s: %s", line, got.Error.Code, got.Error.Message, code, text)
	}
}

// tokenOf returns a token of the ring with this secret, for a grant that is good for so long.
func tokenOf(t *testing.T, s access.Secret, g access.Grant, made time.Time, ttl time.Duration) string {
	t.Helper()
	token, err := access.NewKeys([]access.Secret{s}).NewToken(g, made, ttl)
	if err != nil {
		t.Fatal(err)
	}
	return token.Text()
}

func secureRing(t *testing.T, n int, v variant, secrets ...access.Secret) []*liveProcess {
	t.Helper()
	v.keys = access.NewKeys(secrets)
	v.keys.ReplacedAt(v.since)
	return startRingWith(t, n, v)
}

var (
	webGrant   = access.Grant{Role: access.Client, Name: "web", Write: []string{"app/"}}
	aliceGrant = access.Grant{Role: access.Operator, Name: "alice"}
)

func loginWith(g access.Grant) access.Grant {
	g.Login = true
	return g
}

// TestLogin: a pasted token makes a context, by which everything else works without being told of the ring again.
func TestLogin(t *testing.T) {
	ring := secureRing(t, 3, variant{}, ringSecret)
	addr := ring[0].addr
	u := newUser(t)
	pasted := tokenOf(t, ringSecret, loginWith(webGrant), time.Now(), time.Hour)
	out, _ := u.run(cli.ExitOK, pasted+"\r\n", "login "+addr)
	if want := `Logged in as client "web" to ring 01000000. Context "01000000" is now the default, and is saved in ` + u.contexts.Dir() + "/.\n"; out != want {
		t.Errorf("got %s, want %s", out, want)
	}
	if _, errs := u.run(cli.ExitUsage, "", "context 01000000"); !strings.Contains(errs, `run "chord context use 01000000"`) {
		t.Errorf("a context in place of a command: %s", errs)
	}
	u.run(cli.ExitOK, "", "put app/hello world")
	if out, _ := u.run(cli.ExitOK, "", "get app/hello --server "+ring[1].addr+" --context 01000000"); out != "world" {
		t.Errorf("got %q", out)
	}
	if info, err := os.Stat(filepath.Join(u.contexts.Dir(), "01000000.json")); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("others may read the token: %v, %v", info, err)
	}

	_, errs := u.run(cli.ExitPrecondition, tokenOf(t, ringSecret, loginWith(aliceGrant), time.Now(), time.Hour), "login "+addr)
	wantContains(t, errs, `context "01000000" already holds the login of client "web" for ring 01000000`)
	u.run(cli.ExitOK, tokenOf(t, ringSecret, loginWith(aliceGrant), time.Now(), time.Hour), "login --context boss "+addr)
	out, _ = u.run(cli.ExitOK, "", "context")
	wantContains(t, squeeze(out), "* boss 01000000 "+addr+" and 2 more operator:alice", "01000000 01000000 "+addr+" and 2 more client:web write:app/")
	out, _ = u.run(cli.ExitOK, "", "status")
	wantContains(t, out, "at "+addr)
	u.run(cli.ExitOK, "", "backup /mnt/all --all")
	if did := ring[2].did(); !strings.HasPrefix(did, "backup /mnt/all/") {
		t.Errorf("a process has done %q", did)
	}
	u.run(cli.ExitOK, "", "context use 01000000")
	u.refused("PERMISSION", `leave: client "web" may not do this: it requires an operator token`, "leave --yes --server "+addr)
	_, errs = u.run(cli.ExitUsage, "", "leave --yes")
	wantContains(t, errs, "use --server to say which server")
	u.run(cli.ExitOK, "", "context remove 01000000")
	_, errs = u.run(cli.ExitUsage, "", "context use 01000000")
	wantContains(t, errs, `no context (saved login) named "01000000" (available: boss)`)
}

// TestBadTokens: what is pasted wrong is refused before anything is sent.
func TestBadTokens(t *testing.T) {
	u := newUser(t)
	good := tokenOf(t, ringSecret, access.Grant{Role: access.Process}, time.Now(), time.Hour)
	for text, want := range map[string]string{
		"\n":               "no token",
		"password":         "the token is corrupt: it does not begin with chordj1",
		good[:83]:          "the token is corrupt: it has 83 characters, but should have 84",
		good:               "this is a join token for servers",
		good + "\n" + good: "the token is corrupt",
	} {
		_, errs := u.run(cli.ExitUsage, text, "login 127.0.0.1:1")
		wantContains(t, errs, want)
		if len(text) > 1 && strings.Contains(errs, text) {
			t.Errorf("the error repeats the token: %s", errs)
		}
	}
}

// TestPastedTokens: a token is one however it was copied.
func TestPastedTokens(t *testing.T) {
	addr := secureRing(t, 1, variant{alone: true}, ringSecret)[0].addr
	u := newUser(t)
	token := tokenOf(t, ringSecret, loginWith(webGrant), time.Now(), time.Hour)
	for _, text := range []string{
		"\ufeff" + token + "\r\n", "  " + token, token[:40] + "\r\n" + token[40:80] + "\n  " + token[80:] + "\n",
		"\xff\xfe" + strings.Join(strings.Split(token, ""), "\x00") + "\x00",
	} {
		u.run(cli.ExitOK, text, "login "+addr)
	}
	a, _, errs := realApp()
	a.contexts, a.stdinTTY = u.contexts, true
	lines := []string{token[:40], token[40:80], token[80:]}
	a.readHidden = func(context.Context) (string, error) {
		line := lines[0]
		lines = lines[1:]
		return line, nil
	}
	if code := a.run(t.Context(), []string{"login", addr}); code != cli.ExitOK || errs.String() != "Token: \nRest of the token: \nRest of the token: \n" {
		t.Errorf("in a terminal: exit code %d, %q", code, errs)
	}
	lines = []string{token[:40], ""}
	if code := a.run(t.Context(), []string{"login", addr}); code != cli.ExitUsage {
		t.Errorf("half a token in a terminal: exit code %d, %q", code, errs)
	}
}

// TestContextKnowsSeveral: the way into a ring does not end with the process to which somebody has logged in.
func TestContextSurvivesServerLoss(t *testing.T) {
	ring := secureRing(t, 3, variant{}, ringSecret)
	u := newUser(t)
	u.run(cli.ExitOK, tokenOf(t, ringSecret, loginWith(aliceGrant), time.Now(), time.Hour), "login "+ring[0].addr)
	ring[0].stop()
	u.run(cli.ExitOK, "", "put hello world")
	out, _ := u.run(cli.ExitOK, "", "status")
	if !strings.Contains(out, "at "+ring[1].addr) && !strings.Contains(out, "at "+ring[2].addr) {
		t.Errorf("got %s", out)
	}
	// status tries the servers in order, so it has noticed the dead one even if put had not.
	u.run(cli.ExitOK, "", "get hello")
	c, err := u.contexts.InUse()
	if err != nil {
		t.Fatal(err)
	}
	if c.Knows([]string{ring[0].addr}) || len(c.Servers) != 2 {
		t.Errorf("the context lists %v, want the two servers other than %s", c.Servers, ring[0].addr)
	}
}

// TestRefusals are what a user reads who is not let in, or not as far.
func TestRefusals(t *testing.T) {
	addr := secureRing(t, 1, variant{alone: true}, ringSecret)[0].addr
	other := secureRing(t, 1, variant{ring: 9}, otherSecret)[0].addr
	plain := startRingWith(t, 1, variant{ring: 8})[0].addr
	since := time.Date(2026, 12, 1, 8, 0, 0, 0, time.UTC)
	replaced := secureRing(t, 1, variant{since: since}, access.Secret{3})[0].addr
	lost := secureRing(t, 1, variant{}, access.Secret{4})[0].addr
	future := time.Now().UTC().AddDate(0, 0, 3)
	ahead := secureRing(t, 1, variant{clock: func() time.Time { return future }}, ringSecret)[0].addr

	u := newUser(t)
	u.refused(codeLogin, addr+` requires TLS, but this client uses plaintext: run "chord login `+addr+`"`, "get app/k --server "+addr)
	u.run(cli.ExitOK, tokenOf(t, ringSecret, loginWith(webGrant), time.Now(), time.Hour), "login --context test "+addr)

	u.env[access.TokenVariable] = tokenOf(t, ringSecret, aliceGrant, time.Now(), 0)
	u.run(cli.ExitOK, "", "put x/1 there --server "+addr)
	delete(u.env, access.TokenVariable)
	for _, line := range []string{"get x/1", "get x/2", "del x/1", "del x/2"} { // there or not
		verb := strings.Fields(line)[0]
		want := map[string]string{"get": "get", "del": "delete"}[verb] + ` "` + strings.Fields(line)[1] + `": client "web" may ` + map[string]string{"get": "read", "del": "write"}[verb] + " app/ only"
		u.refused("PERMISSION", want, line)
	}
	u.refused("PERMISSION", `put "x/1": client "web" may write app/ only`, "put x/1 v")
	u.refused("WRONG_RING", other+` belongs to ring 01090000, but context "test" belongs to ring 01000000; choose another context with --context, or log in`,
		"put app/k v --context test --server "+other)
	u.refused("NO_TLS", plain+` does not use TLS, but context "test" requires it; nothing was sent`, "put app/k v --context test --server "+plain)
	out, errs := u.run(cli.ExitPermission, "", "mput app/1=a x/1=b")
	wantContains(t, out+errs, `put "x/1": client "web" may write app/ only`, "1 of 2 keys failed")
	_, errs = u.run(cli.ExitPermission, "", "export -")
	wantContains(t, errs, `client "web" may read app/ only`)

	u.refused(codeLogin, "the ring at "+replaced+` has replaced its secret on 2026-12-01 at 08:00:00 UTC; log in again`, "put app/k v --context test --server "+replaced)
	u.refused(codeLogin, "the ring at "+lost+` has replaced its secret since you logged in; log in again`, "put app/k v --context test --server "+lost)
	_, errs = u.run(cli.ExitPermission, "", "get app/k -o json --context test --server "+ahead)
	wantContains(t, errs, `"code":"CERTIFICATE"`, "Check the clocks of this machine and the server.", // today's date may change during the test
		"the certificate of "+ahead+" is valid from "+day(future.AddDate(0, 0, -1))+" to "+day(future.AddDate(0, 0, 7)))

	u.env[access.TokenVariable] = tokenOf(t, ringSecret, webGrant, time.Now().Add(-time.Hour), time.Hour-3*time.Minute)
	_, errs = u.run(cli.ExitPermission, "", "get app/k --server "+addr)
	wantContains(t, errs, "chord: the token expired ", `ago: create a new one with "chordd token"`)
	u.env[access.TokenVariable] = tokenOf(t, ringSecret, loginWith(webGrant), time.Now(), time.Hour)
	u.refused("PERMISSION", `get "app/k": this token works only with "chord login"; for a program, create a token with "chordd token --ttl"`, "get app/k --server "+addr)
	u.refused(codeLogin, replaced+" belongs to ring 01000000, whose secret was replaced on 2026-12-01 at 08:00:00 UTC. "+
		"The token is older than the new secret or belongs to another ring, so you need a new token.", "get app/k --server "+replaced)
}

// TestRevoked: a token that was revoked ends what is under way, and one that is made afterwards works.
func TestRevoked(t *testing.T) {
	addr := secureRing(t, 1, variant{alone: true}, ringSecret)[0].addr // with others it takes them some seconds to hear of it
	web, alice := newUser(t), newUser(t)
	web.env["CHORD_SERVER"], alice.env["CHORD_SERVER"] = addr, addr
	web.env[access.TokenVariable] = tokenOf(t, ringSecret, webGrant, time.Now(), 0)
	alice.env[access.TokenVariable] = tokenOf(t, ringSecret, aliceGrant, time.Now(), 0)
	web.run(cli.ExitOK, "", "put app/k v")

	watched := make(chan string, 1)
	seen := &notifying{text: "v", told: make(chan struct{})}
	go func() {
		a, _, errs := realApp()
		a.Stdout = seen
		a.LookupEnv = testEnv(web.env)
		a.run(t.Context(), []string{"watch", "app/k"})
		watched <- errs.String()
	}()
	<-seen.told
	out, _ := alice.run(cli.ExitOK, "", "access")
	wantContains(t, squeeze(out), "ring 01000000", addr+" "+ringSecret.Name(), "client:web write:app/ 127.0.0.1 ")
	out, _ = alice.run(cli.ExitOK, "", "revoke client:web")
	wantContains(t, out, "Revoked the tokens issued to client:web before now.")
	wantContains(t, <-watched, addr+` refuses client "web": its token was revoked on `)
	_, errs := web.run(cli.ExitPermission, "", "get app/k")
	wantContains(t, errs, addr+` refuses client "web": its token was revoked on `)
	web.env[access.TokenVariable] = tokenOf(t, ringSecret, webGrant, time.Now(), 0)
	web.run(cli.ExitOK, "", "get app/k")

	out, _ = alice.run(cli.ExitOK, "", "access")
	wantContains(t, squeeze(out), "client:web 20")
	alice.run(cli.ExitOK, "", "revoke operator:alice") // although she is turned out before she is answered
	alice.run(cli.ExitPermission, "", "access")
}

// squeeze takes the columns out of a table.
func squeeze(table string) string { return strings.Join(strings.Fields(table), " ") }

// notifying tells when a text has been written.
type notifying struct {
	bytes.Buffer
	text string
	told chan struct{}
}

func (n *notifying) Write(b []byte) (int, error) {
	before := strings.Contains(n.String(), n.text)
	count, err := n.Buffer.Write(b)
	if !before && strings.Contains(n.String(), n.text) {
		close(n.told)
	}
	return count, err
}

// TestOnTheMachine: who may read what a process has of the secret needs no login, and no address.
func TestOnTheMachine(t *testing.T) {
	addr := secureRing(t, 3, variant{}, ringSecret)[1].addr
	dir := t.TempDir()
	kept := access.File{Secrets: []access.Secret{ringSecret}, Names: []string{ringSecret.Name()}, Listen: addr}
	secret := filepath.Join(dir, "secret")
	err := errors.Join(os.WriteFile(filepath.Join(dir, access.FileName), kept.Encode(), 0o600), os.WriteFile(secret, []byte(ringSecret.Hex()), 0o600))
	if err != nil {
		t.Fatal(err)
	}
	u := newUser(t)
	u.env[access.ContextVariable] = dir
	out, _ := u.run(cli.ExitOK, "", "status")
	wantContains(t, out, "at "+addr)
	out, _ = u.run(cli.ExitOK, "", "access --context "+secret+" --server "+addr)
	wantContains(t, out, "operator:local")
	_, errs := u.run(cli.ExitUsage, "", "status --context "+filepath.Dir(dir))
	wantContains(t, errs, "contains no ring secret; give the data directory of a server in an encrypted ring")
}

// TestImportIsRefused: a pair that may not be written is not tried again, which would not help.
func TestImportIsRefused(t *testing.T) {
	w := newWorld()
	w.ring.fail = func(node.Op, int) error { return access.ErrDenied }
	w.stdin = strings.NewReader(`{"key":"x","value":"1"}`)
	if code := w.chord(t, "import", "-", "--retry-for", "1s"); code != cli.ExitOther || w.ring.calls != 1 {
		t.Errorf("exit code %d after %d calls", code, w.ring.calls)
	}
	wantContains(t, w.out.String(), "PERMISSION")
}
