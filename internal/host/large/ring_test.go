package large

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"runtime/pprof"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/rs/zerolog"

	"github.com/chordkv/chord/internal/base/network"
	"github.com/chordkv/chord/internal/host"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/access"
)

const (
	seeds         = 3
	keysPerServer = 20
	// delay is the time that a packet takes from one server to another.
	delay = 100 * time.Microsecond
	// startTimeout is how long a server may take to become ready.
	startTimeout = 5 * time.Minute

	ringPort  = 7400
	redisPort = 7379
)

// cluster is an encrypted ring whose servers each have a host of their own.
type cluster struct {
	t        *testing.T
	settings func() host.Config
	dir      string
	operator access.Token
	servers  []*server // including those that have crashed
	dials    dialCounts
}

// server is one run of a server.
type server struct {
	cfg     host.Config
	host    memnet.Host
	metrics *prometheus.Registry
	ready   chan struct{}
	done    chan struct{}
	crashed bool

	mu   sync.Mutex
	here *rpc.Here
	kill func()
}

// victim is the index of the server that crashes and restarts. Only this one has a data directory.
const victim = seeds + 1

// found starts the servers of a new ring at the same time, and stores some keys.
func found(t *testing.T, size int, settings func() host.Config) *cluster {
	c := &cluster{t: t, settings: settings, dir: t.TempDir()}
	if err := os.WriteFile(c.secretFile(), []byte(strings.Repeat("5a", 32)), 0o600); err != nil {
		t.Fatal(err)
	}
	c.operator = c.token(access.Grant{Role: access.Operator, Name: "test"})
	c.dials.watch(t)
	t.Cleanup(c.stop)
	// Each founder would compute the same IDs, which takes minutes when hundreds of them share a processor.
	cfg, founders := settings(), make([]ring.Server, size)
	for i := range founders {
		founders[i] = ring.Server{ID: ring.ServerID{0: byte(i), 1: byte(i >> 8), 2: 1}.Seed(), VNodes: cfg.VNodes}
	}
	for i, founder := range ring.NewLayout(cfg.Replicas, cfg.Successors, nil).Found(founders) {
		c.servers = append(c.servers, c.start(i, size, founder.ID))
	}
	for _, s := range c.servers {
		c.await(s)
	}
	for i := range keysPerServer * size {
		op := node.Op{Kind: node.OpPut, Key: fmt.Append(nil, "key:", i), Value: make([]byte, 100)}
		for began := time.Now(); ; time.Sleep(time.Second) {
			_, err := c.servers[0].joined().Do(t.Context(), op)
			if err == nil {
				break
			}
			if time.Since(began) > time.Minute {
				t.Fatalf("put %s: %v", op.Key, err)
			}
		}
	}
	return c
}

func (c *cluster) secretFile() string { return filepath.Join(c.dir, "secret") }

func (c *cluster) token(grant access.Grant) access.Token {
	secrets, err := access.ReadSecrets(c.secretFile())
	if err != nil {
		c.t.Fatal(err)
	}
	token, err := access.NewKeys(secrets).NewToken(grant, time.Now(), 0)
	if err != nil {
		c.t.Fatal(err)
	}
	return token
}

// start starts the i-th server. If the ring exists, the other arguments are zero.
func (c *cluster) start(i, founders int, id ring.ServerID) *server {
	s := &server{host: memnet.Server(i), metrics: prometheus.NewRegistry(), ready: make(chan struct{}), done: make(chan struct{})}
	s.host.SetDownlink(memnet.Link{Delay: delay})
	s.cfg = c.settings()
	s.cfg.Listen, s.cfg.Resp, s.cfg.Admin = s.host.Port(ringPort), s.host.Port(redisPort), host.Off
	s.cfg.SecretFile, s.cfg.Bootstrap, s.cfg.Store = c.secretFile(), founders, host.StoreMemory
	if i == victim {
		s.cfg.Store, s.cfg.Data, s.cfg.CacheBytes = host.StorePebble, filepath.Join(c.dir, "data"), 1<<20
	}
	for seed := range seeds {
		s.cfg.Join = append(s.cfg.Join, memnet.Server(seed).Port(ringPort))
	}
	ready := sync.OnceFunc(func() { close(s.ready) })
	options := host.Options{
		Log: zerolog.Nop(), Registerer: s.metrics,
		TuneStore: func(o *store.PebbleOptions) { o.BallastBytes = 64 << 10 },
		Ready: func(here *rpc.Here) {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.here = here
			ready()
		},
		Running: func(kill func(), _ *store.Pebble) {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.kill = kill
		},
	}
	// Goroutines inherit the label, by which they are counted.
	go pprof.Do(context.Background(), pprof.Labels("server", s.cfg.Listen), func(ctx context.Context) {
		defer close(s.done)
		if err := host.Run(ctx, ctx, s.cfg, options.WithID(id)); err != nil {
			c.t.Errorf("%s: %v", s.cfg.Listen, err)
		}
	})
	return s
}

// await waits until the server is ready.
func (c *cluster) await(s *server) {
	select {
	case <-s.ready:
	case <-s.done:
		c.t.Fatalf("%s has stopped", s.cfg.Listen)
	case <-time.After(startTimeout):
		c.t.Fatalf("%s is not ready after %v", s.cfg.Listen, startTimeout)
	}
}

func (s *server) joined() *rpc.Here {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.here
}

// crash makes the server stop without notifying anyone. Its done channel is closed soon after.
func (s *server) crash() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.crashed = true
	if s.kill != nil {
		s.kill()
	}
}

func (c *cluster) stop() {
	for _, s := range c.servers {
		s.crash()
	}
	for _, s := range c.servers {
		<-s.done
	}
}

// client returns a new client with an operator's token. The caller closes it.
func (c *cluster) client() *rpc.Client {
	cfg := rpc.DefaultClientConfig(c.servers[1].cfg.Listen)
	cfg.Access = c.operator.Pass()
	client, err := rpc.NewClient(cfg)
	if err != nil {
		c.t.Fatal(err)
	}
	return client
}

// redisConn is a connection to a Redis port.
type redisConn struct {
	net.Conn
	t       *testing.T
	replies *bufio.Reader
}

// redis connects to the i-th server. The caller closes the connection.
func (c *cluster) redis(i int) *redisConn {
	conn, err := network.Dial(c.t.Context(), "tcp", c.servers[i].cfg.Resp)
	if err != nil {
		c.t.Fatal(err)
	}
	r := &redisConn{conn, c.t, bufio.NewReader(conn)}
	r.do("AUTH " + c.operator.Text())
	return r
}

// do sends an inline command, and returns its reply. An error fails the test.
func (r *redisConn) do(command string) string {
	if _, err := fmt.Fprintf(r, "%s\r\n", command); err != nil {
		r.t.Fatalf("%s: %v", command, err)
	}
	return r.reply()
}

// reply reads a RESP2 reply. It separates the elements of an array by spaces.
func (r *redisConn) reply() string {
	_ = r.SetReadDeadline(time.Now().Add(time.Minute)) // never fails
	line, err := r.replies.ReadString('\n')
	if err != nil || line[0] == '-' {
		r.t.Fatalf("got %q, %v", line, err)
	}
	text := strings.TrimSpace(line[1:])
	switch n, _ := strconv.Atoi(text); {
	case line[0] == '*':
		var elements []string
		for range n {
			elements = append(elements, r.reply())
		}
		return strings.Join(elements, " ")
	case line[0] == '$' && n >= 0:
		bulk := make([]byte, n+2)
		if _, err := io.ReadFull(r.replies, bulk); err != nil {
			r.t.Fatal(err)
		}
		return string(bulk[:n])
	}
	return text
}
