package gossip

import (
	"bytes"
	"crypto/tls"
	"net"
	"testing"
	"time"

	"github.com/chordkv/chord/rpc/access"
)

// encrypted makes a member one of the ring that has the secrets.
func encrypted(self Member, secrets ...access.Secret) func(*Config) {
	return func(c *Config) {
		c.Certificates = access.NewCertificates(access.NewKeys(secrets), access.CertificateOptions{
			Process: access.ProcessID(self.Identity.Process), Ring: func() string { return "" }, Now: time.Now,
		})
	}
}

// TestEncryptedGossip: members of a ring find each other, by packets and by streams, while its secret is replaced; who
// has another secret, or none, stays outside.
func TestEncryptedGossip(t *testing.T) {
	old, next := access.Secret{1}, access.Secret{2}
	a := begin(t, number(1), encrypted(number(1), old, next))
	b := begin(t, number(2), encrypted(number(2), next, old))
	if err := b.Join(t.Context(), []string{a.at()}); err != nil {
		t.Fatal(err)
	}
	know(t, []*peer{a, b}, []*peer{a, b})

	for name, intruder := range map[string]*peer{
		"another secret": begin(t, number(3), encrypted(number(3), access.Secret{3})),
		"no secret":      begin(t, number(4)),
	} {
		if err := intruder.Join(t.Context(), []string{a.at()}); err == nil {
			t.Errorf("%s: joined", name)
		}
		if err := a.Join(t.Context(), []string{intruder.at()}); err == nil {
			t.Errorf("%s: was joined", name)
		}
	}
	know(t, []*peer{a, b}, []*peer{a, b})

	wire, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer wire.Close()
	text := []byte("who is where")
	if _, err := a.listener.WriteTo(text, wire.LocalAddr().String()); err != nil {
		t.Fatal(err)
	}
	packet := make([]byte, maxPacket)
	if n, _, err := wire.ReadFrom(packet); err != nil || bytes.Contains(packet[:n], text) {
		t.Errorf("on the wire: %q, %v", packet[:n], err)
	}
}

// TestOtherProtocol: a stream for another port of the ring is no gossip, even if a process of the ring sends it.
func TestOtherProtocol(t *testing.T) {
	self := number(1)
	a := begin(t, self, encrypted(self, access.Secret{1}))
	var cfg Config
	encrypted(number(2), access.Secret{1})(&cfg)
	for _, protocols := range [][]string{{"h2"}, nil} {
		conn, err := net.Dial("tcp", a.at())
		if err != nil {
			t.Fatal(err)
		}
		// A listener that accepted the stream would respond to another cluster's label with its own.
		stream := tls.Client(conn, cfg.Certificates.Peer(protocols...))
		_, _ = stream.Write([]byte("\xf4\x0bcluster two\x00")) // the listener may have closed the connection
		if n, _ := stream.Read(make([]byte, 1)); n > 0 {
			t.Errorf("protocols %v: accepted", protocols)
		}
		_ = conn.Close()
	}
}
