package gate

import (
	"context"
	"errors"
	"net"
	"testing"
	"time"

	"github.com/rs/zerolog"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	"github.com/chordkv/chord/internal/base/connlimit"
	"github.com/chordkv/chord/internal/testutil/raced"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc/access"
	"github.com/chordkv/chord/rpc/internal/link"
)

// At the limit, busy clients cause new clients to be refused with an error, but servers and operators can still
// connect. Idle clients are evicted to make room.
func TestConnLimiter(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		const most = 16
		c := newConnLimiter(most)
		accept := func() (info credentials.AuthInfo, there net.Conn) {
			here, there := net.Pipe()
			_, info, err := c.ServerHandshake(here)
			if err != nil {
				t.Fatal(err)
			}
			return info, there
		}
		call := func(info credentials.AuthInfo, method, agent string) error {
			ctx := peer.NewContext(t.Context(), &peer.Peer{AuthInfo: info})
			ctx = metadata.NewIncomingContext(ctx, metadata.Pairs("user-agent", agent))
			_, err := ClientConnOf(ctx).begin(ctx, method)
			return err
		}
		const get, status, hello = chordv1.KVService_Get_FullMethodName, chordv1.AdminService_Status_FullMethodName, chordv1.RingService_Hello_FullMethodName
		for range most {
			info, _ := accept()
			if err := call(info, get, "grpc-go"); err != nil {
				t.Fatal(err)
			}
		}
		cc, _ := accept()
		if err := call(cc, get, "grpc-go"); !errors.Is(err, access.ErrCrowded) {
			t.Errorf("one more client: %v", err)
		}
		if err := errors.Join(call(cc, status, "grpc-go"), call(cc, hello, "grpc-go")); err != nil {
			t.Errorf("an operator: %v", err)
		}
		for range 10 * most {
			process, _ := accept()
			if err := call(process, get, link.PeerAgent+" grpc-go"); err != nil {
				t.Fatalf("a process: %v", err)
			}
		}

		c = newConnLimiter(most)
		for range 10 * most { // connections that never make an RPC
			accept()
		}
		if info, _ := accept(); call(info, get, "grpc-go") != nil {
			t.Error("a client finds no room beside many that came at once, and are silent")
		}

		c = newConnLimiter(most)
		_, silent := accept()
		time.Sleep(idleAfter)
		for range most - 1 {
			accept()
		}
		if info, _ := accept(); call(info, get, "grpc-go") != nil {
			t.Error("a client finds no room beside one that is silent")
		}
		if _, err := silent.Read(make([]byte, 1)); err == nil || errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("the silent one: %v", err)
		}
	})
}

// The budget of all ports replaces the limit of 512 connections for one token name, and lowers the limit on clients.
func TestSharedBudget(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		guard := access.NewGuard(access.NewCertificates(access.NewKeys([]access.Secret{{1}}), access.CertificateOptions{Now: time.Now}))
		g, budget := New("", guard, nil, MaxClients, zerolog.Nop()), connlimit.New(12_000, nil)
		g.Share(budget)
		admitted := func(try func() error) (n int) {
			for ; n <= budget.Limit(); n++ {
				if err := try(); errors.Is(err, access.ErrCrowded) {
					break
				}
			}
			if _, at := budget.Usage(); !at.Equal(time.Now()) {
				t.Error("the refusal was not recorded")
			}
			time.Sleep(time.Second)
			return n
		}
		logins := admitted(func() error {
			_, err := guard.Enter(access.Token{}, "", nil)
			return err
		})
		budget.NewPort().Add(11_800)
		clients := admitted(func() error {
			cc, err := g.port.limiter.enter(nil)
			if err != nil {
				t.Fatal(err)
			}
			return g.port.limiter.admitClient(cc)
		})
		if logins != 10_500 || clients != 200 {
			t.Errorf("got %d logins and %d clients, want 10500 and 200", logins, clients)
		}
	})
}

// One token name cannot fill the ring's port, even if the budget of all ports is much larger than that port's limit.
func TestHolderLeavesRoom(t *testing.T) {
	keys := access.NewKeys([]access.Secret{{1}})
	guard := access.NewGuard(access.NewCertificates(keys, access.CertificateOptions{Now: time.Now}))
	g := New("", guard, nil, 640, zerolog.Nop())
	g.Share(connlimit.New(100_000, nil))
	login := func(name string, want error) *session {
		t.Helper()
		token, err := keys.NewToken(access.Grant{Role: access.Operator, Name: name}, time.Now(), 0)
		if err != nil {
			t.Fatal(err)
		}
		conn, _ := net.Pipe()
		s := &session{port: g.port, conn: conn, idle: time.NewTimer(time.Hour)}
		if _, err := s.verify(token.Text()); !errors.Is(err, want) {
			t.Fatalf("%s: got %v, want %v", name, err, want)
		}
		return s
	}
	var last *session
	for range 560 {
		last = login("app", nil)
	}
	login("app", access.ErrCrowded)
	login("alice", nil)
	last.leave()
	login("app", nil)
	if got := len(guard.Visits()); got != 561 {
		t.Errorf("the guard has %d connections, want 561", got)
	}
}
