package e2e

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"
)

func init() { logging.Disable() } // go-redis would log every failed connection to a stopped server

// redisClient returns a Redis client on the server's own machine, where no network fault separates the two. The client
// never retries, so the test sees every error.
func (d *chordd) redisClient(t *testing.T) *redis.Client {
	options := &redis.Options{MaxRetries: -1, DialerRetries: 1, ReadTimeout: longRespTimeout, DisableIdentity: true}
	options.Dialer = func(ctx context.Context, _, _ string) (net.Conn, error) {
		conn, err := d.dial(ctx, d.resp)
		if err != nil || d.pass == nil || strings.HasPrefix(d.resp, "127.") { // a Redis port on loopback has no TLS
			return conn, err
		}
		return tls.Client(conn, d.pass.TLS()), nil
	}
	if d.pass != nil {
		options.Password = d.pass.Token()
	}
	client := redis.NewClient(options)
	t.Cleanup(func() { _ = client.Close() }) // it may be closed already
	return client
}

// Each server has writersPerServer clients, and each client has keysPerWriter keys.
const (
	writersPerServer = 4
	keysPerWriter    = 12
)

// traffic is a steady Redis load on every server of a ring. Each client writes its own keys in turn, alternating
// between SET and INCR, and records the times and the outcome of every command.
type traffic struct {
	writers []*writer
	stop    func() // returns when all clients have ended
}

type writer struct {
	server *chordd
	prefix string

	mu      sync.Mutex
	history []exchange
}

// exchange is one command and its reply.
type exchange struct {
	began, ended time.Time // ended is zero while the command is in flight
	command      string
	err          error
}

// startTraffic starts clients that send up to rate commands per second in total. Their keys begin with name. The test
// fails if an INCR is lost or applied twice.
func startTraffic(t *testing.T, name string, ring []*chordd, rate int) *traffic {
	ctx, cancel := context.WithCancel(context.Background())
	interval := time.Second * time.Duration(len(ring)*writersPerServer) / time.Duration(rate)
	tr := &traffic{}
	var running sync.WaitGroup
	for _, d := range ring {
		for range writersPerServer {
			w := &writer{server: d, prefix: fmt.Sprintf("%s/%d/", name, len(tr.writers))}
			tr.writers = append(tr.writers, w)
			client := d.redisClient(t)
			context.AfterFunc(ctx, func() { _ = client.Close() }) // interrupts a command to a server that hangs
			running.Go(func() { w.write(ctx, t, client, interval) })
		}
	}
	tr.stop = sync.OnceFunc(func() {
		cancel()
		running.Wait()
	})
	t.Cleanup(tr.stop)
	return tr
}

func (w *writer) write(ctx context.Context, t *testing.T, client *redis.Client, interval time.Duration) {
	var least, most [keysPerWriter]int64 // bounds on each counter; a failed INCR raises only the upper bound
	for n := 0; ; n++ {
		k := n % keysPerWriter
		command := []any{"SET", fmt.Sprint(w.prefix, k), n}
		if k%2 == 1 {
			command = []any{"INCR", command[1]}
			most[k]++
		}
		w.begin(fmt.Sprint(command[0], " ", command[1]))
		reply, err := client.Do(ctx, command...).Result()
		if ctx.Err() != nil {
			return
		}
		w.finish(err)
		if got, ok := reply.(int64); ok {
			if got <= least[k] || got > most[k] {
				t.Errorf("%s: %v = %d, want %d to %d", w.server.name, command, got, least[k]+1, most[k])
			}
			least[k] = got
		}
		time.Sleep(interval)
	}
}

func (w *writer) begin(command string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.history = append(w.history, exchange{began: time.Now(), command: command})
}

func (w *writer) finish(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	last := &w.history[len(w.history)-1]
	last.ended, last.err = time.Now(), err
}

// histories returns the commands so far of each client of the given servers.
func (tr *traffic) histories(servers []*chordd) map[*writer][]exchange {
	all := make(map[*writer][]exchange)
	for _, w := range tr.writers {
		if slices.Contains(servers, w.server) {
			w.mu.Lock()
			all[w] = slices.Clone(w.history)
			w.mu.Unlock()
		}
	}
	return all
}

// waitServed waits until every client of the given servers has written all of its keys in a row without an error.
func (tr *traffic) waitServed(t *testing.T, servers []*chordd) {
	t.Helper()
	since := time.Now()
	eventually(t, 20*time.Second, "all keys are served", func() error {
		for w, history := range tr.histories(servers) {
			streak, last := 0, errors.New("no command has failed")
			for _, e := range history {
				switch {
				case e.err != nil:
					streak, last = 0, fmt.Errorf("%s: %w", e.command, e.err)
				case e.began.After(since) && !e.ended.IsZero():
					streak++
				}
			}
			if streak < keysPerWriter {
				return fmt.Errorf("a client of %s has written only %d keys in a row; %w", w.server.name, streak, last)
			}
		}
		return nil
	})
}
