package rpc_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"

	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/access"
)

// ringKeys are those of the ring that the tests are about.
var ringKeys = access.NewKeys([]access.Secret{{1}})

// certificates returns those of process n, as newLocal numbers them.
func certificates(keys *access.Keys, n byte) *access.Certificates {
	return access.NewCertificates(keys, access.CertificateOptions{
		Process: access.ProcessID(newLocal(n, "").Identity.Process), Ring: func() string { return "7fa20c11" }, Now: time.Now,
	})
}

// serveSecure starts process 1 of the encrypted ring.
func serveSecure(t testing.TB, proc rpc.Processor) *served {
	t.Helper()
	return serve(t, proc, rpc.ServerOptions{Access: access.NewGuard(certificates(ringKeys, 1)), Admin: &rpc.AdminOptions{}})
}

// passOf returns that of somebody with a token of a ring.
func passOf(t testing.TB, keys *access.Keys, g access.Grant) *access.Pass {
	t.Helper()
	token, err := keys.NewToken(g, time.Now().Add(-time.Second), 0)
	if err != nil {
		t.Fatal(err)
	}
	return token.Pass()
}

var everything = access.Grant{Role: access.Client, Name: "web", All: access.WriteAll}

// newClient returns a client of one server.
func newClient(t testing.TB, addr string, pass *access.Pass, opts ...grpc.DialOption) *rpc.Client {
	t.Helper()
	cfg := rpc.DefaultClientConfig(addr)
	cfg.Access, cfg.DialOptions = pass, opts
	if memory == nil {
		cfg.Timeout, cfg.AttemptTimeout = patience, patience
	}
	c, err := rpc.NewClient(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// TestEncrypted: processes and clients reach a process of their ring, and it itself.
func TestEncrypted(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serveSecure(t, &stub{})
		peers := newPeers(t, rpc.WithPeerAccess(certificates(ringKeys, 2)))
		if _, err := peers.Hello(t.Context(), s.addr); err != nil {
			t.Errorf("a process: %v", err)
		}
		c := newClient(t, s.addr, passOf(t, ringKeys, everything))
		if _, err := c.Put(t.Context(), key(1), []byte("v"), node.LevelQuorum); err != nil {
			t.Errorf("a client: %v", err)
		}
		other := access.NewKeys([]access.Secret{{2}})
		if _, err := newPeers(t, rpc.WithPeerAccess(certificates(other, 2))).Hello(t.Context(), s.addr); !errors.Is(err, node.ErrUnreachable) {
			t.Errorf("a process of another ring: %v", err)
		}
		if _, err := newClient(t, s.addr, passOf(t, other, everything)).Hello(t.Context()); err == nil || !strings.Contains(err.Error(), "belongs to ring 7fa20c11") {
			t.Errorf("a client of another ring: %v", err)
		}
	})
}

// TestWrongClock: a process whose clock is days off reads what its certificate is refused for, and so do the others.
func TestWrongClock(t *testing.T) {
	bubble(t, func(t *testing.T) {
		ahead := access.NewCertificates(ringKeys, access.CertificateOptions{
			Process: access.ProcessID{2}, Ring: func() string { return "" }, Now: func() time.Time { return time.Now().AddDate(0, 0, 3) },
		})
		s := serveSecure(t, &stub{})
		_, err := newPeers(t, rpc.WithPeerAccess(ahead)).Hello(t.Context(), s.addr)
		want := s.addr + " rejects this server's certificate as expired: the local date is " + time.Now().Format(time.DateOnly) + ". One of the two clocks is wrong."
		if !errors.Is(err, node.ErrUnreachable) || rpc.MaybeApplied(err) || err.Error() != want {
			t.Errorf("got %v, want %s", err, want)
		}
		wrong := serve(t, &stub{}, rpc.ServerOptions{Access: access.NewGuard(ahead)})
		_, err = newPeers(t, rpc.WithPeerAccess(certificates(ringKeys, 2))).Hello(t.Context(), wrong.addr)
		if want := wrong.addr + " presented a certificate that this machine rejects as expired: "; !errors.Is(err, node.ErrUnreachable) || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	})
}

// recorder keeps what is sent on a connection.
type recorder struct {
	net.Conn
	mu   *sync.Mutex
	sent *bytes.Buffer
}

func (r recorder) Write(b []byte) (int, error) {
	r.mu.Lock()
	r.sent.Write(b)
	r.mu.Unlock()
	return r.Conn.Write(b)
}

// TestPlaintextClient: it reads what to do, at once, and has not sent what it wanted to write.
func TestPlaintextClient(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serveSecure(t, &stub{})
		var mu sync.Mutex
		var sent bytes.Buffer
		record := grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
			conn, err := dialRaw(ctx, s.addr)
			return recorder{conn, &mu, &sent}, err
		})
		conn, err := rpc.NewConn(s.addr, record)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		_, err = chordv1.NewKVServiceClient(conn).Put(t.Context(), &chordv1.PutRequest{Key: []byte("treasure"), Value: []byte("treasure")})
		want := s.addr + ` requires TLS, but this client uses plaintext: run "chord login ` + s.addr + `"`
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
		if _, err := newClient(t, s.addr, nil).Hello(t.Context()); !errors.Is(err, access.ErrLogin) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
		mu.Lock()
		defer mu.Unlock()
		if sent.Len() == 0 || bytes.Contains(sent.Bytes(), []byte("treasure")) {
			t.Errorf("sent %q", sent.Bytes())
		}
	})
}

// TestNobody: who shows neither a certificate of the ring nor a token reads what to do before a long message has left,
// and a certificate that says that it is a process's does not make one.
func TestNobody(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serveSecure(t, &stub{notify: func(ring.ID, ring.Ref) error {
			t.Error("a notify reached the process")
			return nil
		}})
		token := tokenFor(t, everything, 0)
		connect := func(cfg *tls.Config, opts ...grpc.DialOption) *grpc.ClientConn {
			conn, err := rpc.NewConn(s.addr, append(opts, grpc.WithTransportCredentials(credentials.NewTLS(cfg)))...)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = conn.Close() })
			return conn
		}
		var mu sync.Mutex
		var sent bytes.Buffer
		record := grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
			conn, err := dialRaw(ctx, s.addr)
			return recorder{conn, &mu, &sent}, err
		})
		request := &chordv1.PutRequest{Key: []byte("k"), Value: make([]byte, 20<<20)}
		_, err := chordv1.NewKVServiceClient(connect(token.TLS("h2"), record)).Put(t.Context(), request)
		want := s.addr + ` requires a token. Create one with "chordd token" on a server, then run "chord login ` + s.addr + `".`
		if status.Code(err) != codes.Unauthenticated || status.Convert(err).Message() != want {
			t.Errorf("got %v, want %s", err, want)
		}
		mu.Lock()
		if sent.Len() > 5<<20 {
			t.Errorf("%d bytes were taken", sent.Len())
		}
		mu.Unlock()

		forged := token.TLS("h2")
		forged.GetClientCertificate = certificates(access.NewKeys([]access.Secret{{2}}), 2).Peer().GetClientCertificate
		id := newLocal(2, "").Identity.Node(0)
		notify := &chordv1.NotifyRequest{Node: id[:], From: &chordv1.Ref{Id: id[:], Addr: "127.0.0.1:1"}}
		if _, err := chordv1.NewRingServiceClient(connect(forged)).Notify(t.Context(), notify); err == nil {
			t.Error("a forged certificate is taken")
		}
	})
}

// TestGarbage: what nobody should send, before and after the handshake, harms nobody else.
func TestGarbage(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serveSecure(t, &stub{})
		token := tokenFor(t, everything, 0)
		const preface, settings = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", "\x00\x00\x00\x04\x00\x00\x00\x00\x00"
		random := make([]byte, 64<<10)
		_, _ = rand.NewChaCha8([32]byte{}).Read(random) // never fails
		for i, garbage := range []string{
			"", "\x00", "GET / HTTP/1.1\r\nHost: x\r\n\r\n", "\x16\x03\x01\x02\x00\x01", "\x16" + string(random), string(random), preface[:10], preface + string(random),
			preface + settings + "\x00\x00\x05\x01\x04\x00\x00\x00\x01trunc", preface + settings + "\xff\xff\xff\x00\x00\x00\x00\x00\x01",
		} {
			for _, secure := range []bool{false, true} {
				conn, err := dialRaw(t.Context(), s.addr)
				if err != nil {
					t.Fatal(err)
				}
				defer conn.Close() // half of the conversation stays open during the rest of the test
				if secure {
					conn = tls.Client(conn, token.TLS("h2"))
				}
				_, _ = io.WriteString(conn, garbage) // the process may hang up at once
			}
			if _, err := newClient(t, s.addr, token.Pass()).Put(t.Context(), key(1), []byte("v"), node.LevelQuorum); err != nil {
				t.Errorf("after garbage %d: %v", i, err)
			}
		}
	})
}

// TestStopDuringHandshakes: those who have connected and are silent do not hold up the end.
func TestStopDuringHandshakes(t *testing.T) {
	bubble(t, func(t *testing.T) {
		lis := &pipes{conns: make(chan net.Conn), ended: make(chan struct{})}
		s := serveOn(t, lis, &stub{}, rpc.ServerOptions{Access: access.NewGuard(certificates(ringKeys, 1))})
		for _, begin := range []string{"", "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", "\x16\x03"} {
			conn, err := lis.dial(t.Context(), "")
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			if _, err := io.WriteString(conn, begin); err != nil {
				t.Fatal(err)
			}
		}
		synctest.Wait()
		began := time.Now()
		s.Stop()
		if took := time.Since(began); took != 0 {
			t.Errorf("stopped after %v", took)
		}
	})
}
