package doors_test

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/valkey-io/valkey-go"

	"github.com/chordkv/chord/tools/doors/servers"
)

// TestValkeyGoCache runs valkey-go with its default settings, which enable client-side caching. One client follows the
// master through Sentinel. Two stay on another server, so no disconnect empties their caches.
func TestValkeyGoCache(t *testing.T) {
	ring := startRestartableRing(t)
	master, others := waitOwnerNamed(t, ring)
	clients := map[string]valkey.Client{}
	for name, options := range map[string]valkey.ClientOption{
		"Sentinel":     {InitAddress: []string{master.Sentinel, others[0].Sentinel, others[1].Sentinel}, Sentinel: valkey.SentinelOption{MasterSet: "jobs"}, SelectDB: 2},
		"single-shard": {InitAddress: []string{others[0].Single}, SelectDB: 2},
		"ordinary":     {InitAddress: []string{others[0].Resp}},
	} {
		c, err := valkey.NewClient(options)
		must(t, err)
		defer c.Close()
		clients[name] = c
	}
	const keys = 20
	get := func(c valkey.Client, i int) valkey.ValkeyResult {
		return c.DoCache(t.Context(), c.B().Get().Key(fmt.Sprint("cached", i%keys)).Cache(), time.Hour)
	}
	write := func(key, value string) { setInBoth(t, others[1], key, value) }
	// change replaces all values, and waits until each client serves the new ones from its cache.
	change := func(phase string) {
		for i := range keys {
			write(fmt.Sprint("cached", i), phase)
			for name, c := range clients {
				eventually(t, func() error {
					r := get(c, i)
					value, err := r.ToString()
					if value != phase || !get(c, i).IsCacheHit() {
						return fmt.Errorf("%s: %s: got %q, %v; cached: %v", phase, name, value, err, r.IsCacheHit())
					}
					return nil
				})
			}
		}
	}

	change("healthy")
	const rounds = 300
	hits := map[string]int{}
	for round := range rounds {
		write(fmt.Sprint("other", round), "v")
		for name, c := range clients {
			for i := range keys {
				if get(c, i).IsCacheHit() {
					hits[name]++
				}
			}
		}
		time.Sleep(10 * time.Millisecond) // so that the caches must outlast several heartbeats
	}
	for name := range clients {
		t.Logf("%s: %d of %d reads were cached", name, hits[name], rounds*keys)
		if hits[name] < rounds*keys*99/100 {
			t.Errorf("%s: want at least 99%%", name)
		}
	}

	master.Kill()
	change("killed")
	restart(t, master, ring)
	change("returned")
	must(t, master.Signal(syscall.SIGSTOP))
	change("paused")
	must(t, master.Signal(syscall.SIGCONT))
	change("resumed")
}

// setInBoth writes a key in the ordinary database 0 and in the database of the master "jobs".
func setInBoth(t *testing.T, server *servers.Chordd, key, value string) {
	t.Helper()
	c := newRawClient(t, endpoint{"tcp", server.Resp}, 2)
	defer c.conn.Close()
	for _, db := range []string{"0", "18"} {
		eventually(t, func() error {
			if replies := c.do("SELECT", db) + c.do("SET", key, value); replies != "+OK\r\n+OK\r\n" {
				return fmt.Errorf("SET %s: %q", key, replies)
			}
			return nil
		})
	}
}
