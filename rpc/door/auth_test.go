package door_test

import (
	"io"
	"net"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/rpc/access"
	"github.com/chordkv/chord/rpc/door"
)

// TestFailureNames: each has one of its own.
func TestFailureNames(t *testing.T) {
	names := map[string]bool{}
	for f := door.Failure(0); f <= door.Broken; f++ {
		names[f.String()] = true
	}
	if len(names) != int(door.Broken)+1 || door.Denied.String() != "denied" || door.Broken.String() != "broken" {
		t.Errorf("got %v", names)
	}
}

// TestStranger: who has connected to an encrypted ring and does not log in is sent away. Who does may be silent for as
// long as he likes.
func TestStranger(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		keys := access.NewKeys([]access.Secret{{1}})
		k := &door.Keys{Guard: access.NewGuard(access.NewCertificates(keys, access.CertificateOptions{Now: time.Now}))}
		token, err := keys.NewToken(access.Grant{Role: access.Client, Name: "web", All: access.ReadAll}, time.Now(), 0)
		if err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		connect := func() (*door.Visitor, net.Conn) {
			here, there := net.Pipe()
			v := k.Visitor(here)
			t.Cleanup(func() { v.Leave(); _ = here.Close() })
			return v, there
		}
		web, known := connect()
		if err := web.Login("web", token.Text()); err != nil {
			t.Fatal(err)
		}
		_, silent := connect()
		if _, err := silent.Read(make([]byte, 1)); err != io.EOF || time.Since(began) != 10*time.Second {
			t.Errorf("a stranger: %v after %v", err, time.Since(began))
		}
		_ = known.SetReadDeadline(time.Now().Add(time.Hour))
		if _, err := known.Read(make([]byte, 1)); err == io.EOF {
			t.Error("a client that has logged in was sent away")
		}
	})
}
