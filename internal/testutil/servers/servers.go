// Package servers runs a ring of whole servers for a test, as chordd would. Use it inside memnet.Bubble.
package servers

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/chordkv/chord/internal/host"
	"github.com/chordkv/chord/internal/testutil/wait"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/access"
)

// Ring is an encrypted ring. Its servers stop with the test.
type Ring struct {
	t          *testing.T
	defaults   host.Config
	secretFile string
}

// NewRing returns a ring without servers. defaults is host.DefaultConfig or host.PeerToPeerConfig.
func NewRing(t *testing.T, defaults host.Config) *Ring {
	t.Helper()
	r := &Ring{t: t, defaults: defaults, secretFile: filepath.Join(t.TempDir(), "secret")}
	if err := os.WriteFile(r.secretFile, []byte(ringSecret.Hex()), 0o600); err != nil {
		t.Fatal(err)
	}
	return r
}

var ringSecret = access.Secret{1}

// Pass returns the credentials of an operator.
func (r *Ring) Pass() *access.Pass {
	r.t.Helper()
	token, err := access.NewKeys([]access.Secret{ringSecret}).NewToken(access.Grant{Role: access.Operator, Name: "test"}, time.Now(), 24*time.Hour)
	if err != nil {
		r.t.Fatal(err)
	}
	return token.Pass()
}

// Client returns an operator's client that enters the ring at addr.
func (r *Ring) Client(addr string) *rpc.Client {
	r.t.Helper()
	cfg := rpc.DefaultClientConfig(addr)
	cfg.Access = r.Pass()
	c, err := rpc.NewClient(cfg)
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(func() { c.Close() })
	return c
}

// Server is a server with a data directory, on a machine of its own. Change its fields before Start.
type Server struct {
	Config  host.Config
	Machine Machine

	t    *testing.T
	stop func()

	mu   sync.Mutex
	here *rpc.Here // of the latest start that has joined the ring
	log  strings.Builder
}

// Add prepares a server that has chosen the address ip, as one does that is started with a token.
func (r *Ring) Add(ip string, join ...string) *Server {
	cfg := r.defaults
	cfg.Listen, cfg.ChosenListen, cfg.Join, cfg.SecretFile = ip+":7400", true, join, r.secretFile
	cfg.Data, cfg.Sync, cfg.Admin, cfg.VNodes = r.t.TempDir(), "never", host.Off, 2
	return &Server{Config: cfg, Machine: Machine{IP: netip.MustParseAddr(ip)}, t: r.t}
}

// Start starts the server, and does not wait for it.
func (s *Server) Start() *Server {
	s.setHere(nil)
	o := host.Options{
		Log: zerolog.New(logWriter{s}).With().Timestamp().Logger().Level(zerolog.InfoLevel), Machine: s.Machine, Ready: s.setHere,
		TuneStore: func(o *store.PebbleOptions) { o.BallastBytes = 64 << 10 },
	}
	ctx, cancel := context.WithCancel(context.Background())
	done, cfg := make(chan error), s.Config
	go func() { done <- host.Run(ctx, context.Background(), cfg, o) }()
	s.stop = sync.OnceFunc(func() {
		cancel()
		if err := <-done; err != nil {
			s.t.Error(err)
		}
	})
	s.t.Cleanup(s.stop)
	return s
}

// Stop stops the server gracefully. Start restarts it.
func (s *Server) Stop() { s.stop() }

func (s *Server) setHere(here *rpc.Here) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.here = here
}

// Here waits until the server has joined its ring, and returns its entry points. They change when it restarts by itself.
func (s *Server) Here() (here *rpc.Here) {
	s.t.Helper()
	wait.For(s.t, func() error {
		s.mu.Lock()
		defer s.mu.Unlock()
		if here = s.here; here == nil {
			return fmt.Errorf("%s has not joined its ring:\n%s", s.Machine.IP, &s.log)
		}
		return nil
	})
	return here
}

// Log returns what all starts of the server have logged.
func (s *Server) Log() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.log.String()
}

type logWriter struct{ s *Server }

func (w logWriter) Write(b []byte) (int, error) {
	w.s.mu.Lock()
	defer w.s.mu.Unlock()
	return w.s.log.Write(b)
}

// Machine implements address.Machine.
type Machine struct {
	IP  netip.Addr // on a network of 256 addresses
	VPN netip.Addr // if set, the address of a tunnel that has the default route
}

// Has implements address.Machine.
func (m Machine) Has(ip netip.Addr) bool { return ip == m.IP || ip == m.VPN }

// First implements address.Machine.
func (m Machine) First() netip.Addr { return m.IP }

// Source implements address.Machine.
func (m Machine) Source(to netip.Addr) netip.Addr {
	if m.VPN.IsValid() && !netip.PrefixFrom(m.IP, 24).Contains(to) {
		return m.VPN
	}
	return m.IP
}
