package host

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/freeport"
	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/access"
)

// TestReplaceSecret replaces the secret of a ring of three as docs/security.md says, in three rounds of restarts,
// while certificates last for seconds, and clients of the ring and of Redis read and write: nothing of that fails. In
// full (CHORD_LONG=1), certificates last for a minute, and each round for another.
//
// It runs in real time, because operations must be in flight when a server stops. In virtual time they are instant.
func TestReplaceSecret(t *testing.T) {
	testtier.FullOnly(t)
	if raced.Enabled {
		t.Skip("what races here are processes, which the race detector does not see")
	}
	t.Parallel() // it waits most of the time
	load := &secureLoad{t: t, think: 2 * time.Millisecond}
	renew, pause := 500*time.Millisecond, time.Duration(0)
	if testtier.Long() {
		load.think, renew, pause = 0, time.Minute/8, time.Minute
	}
	past, next := access.NewSecret(), access.NewSecret()
	file := filepath.Join(t.TempDir(), "secrets")
	have := func(secrets ...access.Secret) {
		var text bytes.Buffer
		for _, s := range secrets {
			fmt.Fprintln(&text, s.Hex())
		}
		if err := os.WriteFile(file, text.Bytes(), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	have(past)
	ring := make([]*restarted, 3)
	for i := range ring {
		ring[i] = &restarted{t: t, cfg: onDisk(t), renew: renew}
		ring[i].cfg.SecretFile, ring[i].cfg.Gossip, ring[i].cfg.Resp = file, freeport.Take(t), freeport.Take(t)
		if i > 0 {
			ring[i].cfg.Join = []string{ring[0].cfg.Listen}
		}
		ring[i].start()
	}
	for _, r := range ring {
		r.settle()
	}

	for _, r := range ring {
		load.servers, load.doors = append(load.servers, r.cfg.Listen), append(load.doors, r.cfg.Resp)
	}
	load.show(past)
	ctx, end := context.WithCancel(t.Context())
	var working sync.WaitGroup
	for i := range 8 {
		working.Go(func() { load.work(ctx, i) })
	}
	working.Go(func() { load.visit(ctx) })
	working.Go(func() { load.redis(ctx) })
	for round, secrets := range [][]access.Secret{{past, next}, {next, past}, {next}} {
		have(secrets...)
		for _, r := range ring {
			load.pause()
			r.stop()
			r.start()
			r.settle()
		}
		if round == 1 {
			load.show(next) // before the old tokens end
		}
		time.Sleep(pause)
	}
	end()
	working.Wait()
	t.Logf("%d operations, %d connections, %d commands of Redis", load.done.Load(), load.visits.Load(), load.commands.Load())
	if load.done.Load() == 0 || load.visits.Load() == 0 || load.commands.Load() == 0 {
		t.Error("somebody did nothing")
	}
}

// restarted is a process that comes back at the same addresses.
type restarted struct {
	t     *testing.T
	cfg   Config
	renew time.Duration
	p     *process
	stop  func()
}

func (r *restarted) start() {
	r.t.Helper()
	ready := make(chan struct{})
	p, err := startProcess(r.t.Context(), r.cfg, Options{RenewCertificates: r.renew, Ready: func(*rpc.Here) { close(ready) }}, false)
	if err != nil {
		r.t.Fatal(err)
	}
	stop, end := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- p.run(stop, context.Background(), p.joinAndServe) }()
	r.p, r.stop = p, sync.OnceFunc(func() {
		end()
		if err := <-done; err != nil {
			r.t.Error(err)
		}
	})
	r.t.Cleanup(r.stop)
	select {
	case <-ready:
	case <-time.After(testTimeout):
		r.t.Fatal("not a member")
	}
}

// settle waits until another process may be stopped.
func (r *restarted) settle() {
	r.t.Helper()
	eventually(r.t, func() error {
		if now := r.p.readiness(r.t.Context(), true); !now.OK() {
			return fmt.Errorf("not settled: %v", now)
		}
		return nil
	})
}

// secureLoad is what clients do all the time.
type secureLoad struct {
	t              *testing.T
	think          time.Duration // between two operations
	servers, doors []string
	token          atomic.Pointer[access.Token]

	done, visits, commands atomic.Int64
	underWay               sync.RWMutex // read by each operation
}

// pause waits for the operations that are under way: of one that has seen two processes stop, which takes a slow
// machine, nobody may know whether it has taken effect.
func (l *secureLoad) pause() {
	l.underWay.Lock()
	defer l.underWay.Unlock()
}

// show gives the clients tokens that are made by a secret.
func (l *secureLoad) show(s access.Secret) {
	token, err := access.NewKeys([]access.Secret{s}).NewToken(access.Grant{Role: access.Client, Name: "load", Write: []string{"load/"}}, time.Now(), 0)
	if err != nil {
		l.t.Fatal(err)
	}
	l.token.Store(&token)
}

func (l *secureLoad) client(token *access.Token) *rpc.Client {
	cfg := rpc.DefaultClientConfig(l.servers...)
	cfg.Access = token.Pass()
	c, err := rpc.NewClient(cfg)
	if err != nil {
		l.t.Error(err)
	}
	return c
}

// work writes a key and reads it, again and again, with a client that lasts as long as its token.
func (l *secureLoad) work(ctx context.Context, worker int) {
	for n := 0; ctx.Err() == nil; {
		token := l.token.Load()
		c := l.client(token)
		for ; ctx.Err() == nil && l.token.Load() == token; n++ {
			l.done.Add(1)
			l.once(c, fmt.Sprint("load/", worker), fmt.Sprint(n))
			time.Sleep(l.think)
		}
		_ = c.Close() // nothing is under way
	}
}

// visit comes anew each time, so that certificates are looked at.
func (l *secureLoad) visit(ctx context.Context) {
	for n := 0; ctx.Err() == nil; n++ {
		c := l.client(l.token.Load())
		l.visits.Add(1)
		l.once(c, "load/visit", fmt.Sprint(n))
		_ = c.Close() // nothing is under way
		time.Sleep(10 * time.Millisecond)
	}
}

func (l *secureLoad) once(c *rpc.Client, key, value string) {
	l.underWay.RLock()
	defer l.underWay.RUnlock()
	ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
	defer cancel()
	_, err := c.Put(ctx, []byte(key), []byte(value), node.LevelQuorum)
	if err != nil {
		l.t.Errorf("put: %v", err)
		return
	}
	if got, err := c.Get(ctx, []byte(key), node.LevelQuorum); err != nil || string(got.Value) != value {
		l.t.Errorf("get: %q, %v, want %q", got.Value, err, value)
	}
}

// redis sends commands on a connection, and the same once more to the next process when that ends, as clients of Redis
// do.
func (l *secureLoad) redis(ctx context.Context) {
	failed := 0
	for n := 0; ctx.Err() == nil; n++ {
		conn, err := net.Dial("tcp", l.doors[n%len(l.doors)])
		if err == nil {
			in, token := bufio.NewReader(conn), l.token.Load()
			ask := func(command string) {
				l.underWay.RLock()
				defer l.underWay.RUnlock()
				var reply string
				began := time.Now()
				if _, err = fmt.Fprintf(conn, "%s\r\n", command); err == nil {
					reply, err = in.ReadString('\n')
				}
				if err == nil && reply != "+OK\r\n" {
					l.t.Errorf("%.4s after %v: %s", command, time.Since(began), reply)
				}
			}
			for ask("AUTH " + token.Text()); err == nil && ctx.Err() == nil && l.token.Load() == token; l.commands.Add(1) {
				ask(fmt.Sprint("SET load/redis ", l.commands.Load()))
				failed = 0
				time.Sleep(l.think)
			}
			_ = conn.Close()
		}
		if err != nil {
			time.Sleep(10 * time.Millisecond)
			if failed++; failed == 100 {
				l.t.Errorf("no process takes commands: %v", err)
				return
			}
		}
	}
}
