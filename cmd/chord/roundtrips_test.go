package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/cryptotest"
	"time"

	"github.com/chordkv/chord"
	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/host"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/internal/testutil/netcost"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/rpc"
)

// These tests pin the round trips and bytes between three servers and a client, all at the same distance. Package host
// has the same for Redis and memcached.

const pinnedKeys = 1000

// startPinnedRing returns a ring that has pinnedKeys keys, and a client that knows their owners.
func startPinnedRing(t *testing.T, pins string) (_ *netcost.Table, _ *chord.Client, addr string) {
	hosts := []memnet.Host{memnet.Server(0), memnet.Server(1), memnet.Server(2)}
	var cfgs []host.Config
	for _, h := range hosts {
		cfg := host.DefaultConfig()
		cfg.Listen, cfg.Admin, cfg.Store = h.Addr(), host.Off, host.StoreMemory
		cfgs = append(cfgs, cfg)
	}
	table := netcost.Open(t, "testdata/roundtrips/"+pins, append(hosts, memnet.Clients)...)
	cryptotest.SetGlobalRandom(t, 1) // the costs depend on the server IDs
	servers, err := host.StartRing(t.Context(), cfgs, host.Options{})
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error)
	go func() { done <- servers.Run(t.Context(), context.Background()) }()
	t.Cleanup(func() { <-done })
	time.Sleep(time.Minute) // maintenance is more frequent in a new ring
	c, err := chord.Dial(servers[0].Addr())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	if err := batchOf(t.Context(), c, func(i int) chord.Op { return chord.Put(fmt.Sprint("k", i), []byte("1")) }); err != nil {
		t.Fatal(err)
	}
	return table, c, servers[0].Addr()
}

func batchOf(ctx context.Context, c *chord.Client, op func(i int) chord.Op) (err error) {
	ops := make([]chord.Op, pinnedKeys)
	for i := range ops {
		ops[i] = op(i)
	}
	for _, a := range c.Batch(ctx, ops...) {
		err = cmp.Or(err, a.Err)
	}
	return err
}

func TestRoundTripsOfGoClient(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		table, c, _ := startPinnedRing(t, "client.txt")
		ctx, value, trial := t.Context(), []byte("1"), 1000
		check := func(name string, call func(key string) error) {
			table.Check(name, func() func() {
				trial++
				key := fmt.Sprint("{t}", trial) // a record grows with its recent writes
				if err := c.Put(ctx, key, value); err != nil {
					t.Fatal(err)
				}
				return func() {
					if err := call(key); err != nil {
						t.Errorf("%s: %v", name, err)
					}
				}
			})
		}
		check("Scan of 1000 keys", func(string) (failure error) {
			for _, err := range c.Scan(ctx, "k") {
				failure = cmp.Or(failure, err)
			}
			return failure
		})
		check("Get", func(key string) error { _, err := c.Get(ctx, key); return err })
		check("Put", func(key string) error { return c.Put(ctx, key, value) })
		check("Delete", func(key string) error { return c.Delete(ctx, key) })
		check("Add", func(key string) error { return c.Add(ctx, key+"x", value) })
		check("CompareAndSwap", func(key string) error { return c.CompareAndSwap(ctx, key, value, []byte("2")) })
		check("Increment", func(key string) error { _, err := c.Increment(ctx, key, 1); return err })
		check("Append", func(key string) error { return c.Append(ctx, key, value) })
		check("Touch", func(key string) error { return c.Touch(ctx, key, time.Hour) })
		check("Lookup", func(key string) error { _, err := c.Lookup(ctx, key); return err })
		check("Txn of 2 keys", func(key string) error { return c.Txn(ctx, chord.Put(key, value), chord.Put(key+"x", value)) })
		check("Lock and Unlock", func(key string) error {
			lock, err := c.Lock(ctx, key+"x")
			if err != nil {
				return err
			}
			return lock.Unlock()
		})
		check("Batch of 1000 gets", func(string) error {
			return batchOf(ctx, c, func(i int) chord.Op { return chord.Get(fmt.Sprint("k", i)) })
		})
		check("Batch of 1000 puts", func(string) error {
			return batchOf(ctx, c, func(i int) chord.Op { return chord.Put(fmt.Sprint(trial, "-", i), value) })
		})
	})
}

// Each command starts without a connection. An argument with # is repeated for all keys, and % differs in each trial.
func TestRoundTripsOfCommands(t *testing.T) {
	testtier.FullOnly(t)
	dir := t.TempDir()
	memnet.Bubble(t, func(t *testing.T) {
		table, c, addr := startPinnedRing(t, "commands.txt")
		trial := 1000
		expand := func(text string) (words []string) {
			for word := range strings.FieldsSeq(strings.ReplaceAll(text, "%", fmt.Sprint(trial))) {
				for i := 0; i == 0 || i < pinnedKeys && strings.Contains(word, "#"); i++ {
					words = append(words, strings.ReplaceAll(strings.ReplaceAll(word, "#", fmt.Sprint(i)), "DIR", dir))
				}
			}
			return words
		}
		for _, command := range []string{
			"get k1", "mget k#", "keys", "export", "snapshot save DIR/%", "put {t}% 1", "mput %-#=1", "mdel %-#", "import DIR/input",
		} {
			table.Check(command, func() func() {
				trial++
				if strings.HasPrefix(command, "mdel") {
					if err := batchOf(t.Context(), c, func(i int) chord.Op { return chord.Put(fmt.Sprint(trial, "-", i), []byte("1")) }); err != nil {
						t.Fatal(err)
					}
				}
				input := strings.Join(expand(`{"key":"%-#","value":"1"}`), "\n")
				if err := os.WriteFile(filepath.Join(dir, "input"), []byte(input), 0o600); err != nil {
					t.Fatal(err)
				}
				w := newWorld()
				w.dial = func(cfg rpc.ClientConfig) (client, error) { return rpc.NewClient(cfg) }
				return func() {
					if exit := w.run(t.Context(), expand(command+" --server "+addr)); exit != cli.ExitOK {
						t.Errorf("%s: exit code %d: %.500s", command, exit, &w.err)
					}
				}
			})
		}
	})
}
