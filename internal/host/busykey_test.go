package host

import (
	"bufio"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/base/network"
	"github.com/chordkv/chord/internal/host/address"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/node"
)

// The memcached commands that read before they write succeed within the default timeout, although the clients of all
// servers change their key in every round trip.
func TestMemcachedEditsOfBusyKey(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		w := startExaminedRing(t, 3, func(cfg *Config) {
			cfg.Memcached, cfg.MemcachedTimeout = address.ShiftPort(cfg.Listen, 4), DefaultConfig().MemcachedTimeout
		})
		// A new owner with new replicas can refuse increments for a moment, because a retry could have overtaken them.
		time.Sleep(2 * node.DefaultConfig().MaxClockAhead)
		put(t, w.servers[0].cfg.Listen, "k", "0")
		var added atomic.Int64
		var clients sync.WaitGroup
		for _, p := range w.servers {
			p.delay.Store(int64(time.Millisecond))
			for _, command := range []string{"incr k 1", "incr k 1", "ma k t", "mg k T100", "md k I"} {
				c, err := network.Dial(t.Context(), "tcp", p.cfg.Memcached)
				if err != nil {
					t.Fatal(err)
				}
				defer c.Close()
				replies, repeats := bufio.NewReader(c), 10
				if command[0] == 'i' {
					repeats = 200 // which outlasts the others
				}
				clients.Go(func() {
					for range repeats {
						fmt.Fprint(c, command, "\r\n")
						reply, err := replies.ReadString('\n')
						if err != nil || strings.Contains(reply, "ERROR") {
							t.Errorf("%s: got %q, %v", command, reply, err)
							return
						}
						if command[0] == 'i' || command[1] == 'a' {
							added.Add(1)
						}
					}
				})
			}
		}
		clients.Wait()
		r, err := w.client.Get(t.Context(), []byte("k"), node.LevelQuorum)
		if want := strconv.FormatInt(added.Load(), 10); err != nil || string(r.Value) != want {
			t.Errorf("got %q, %v; want %s", r.Value, err, want)
		}
		for _, p := range w.servers {
			p.delay.Store(0)
		}
	})
}
