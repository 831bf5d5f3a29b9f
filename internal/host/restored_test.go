package host

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/base/network"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
)

// stoppedPair returns the settings of two servers that have stored a key and stopped, and those of their restored
// copies at other addresses.
func stoppedPair(t *testing.T) (originals, copies []Config) {
	t.Helper()
	originals, copies = []Config{onDisk(t), onDisk(t)}, []Config{onDisk(t), onDisk(t)}
	originals[1].Join = []string{originals[0].Listen}
	a, b := mustStart(t, originals[0]), mustStart(t, originals[1])
	time.Sleep(5 * time.Second) // until both are replicas
	c := client(t, a.addr)
	if _, err := c.Put(t.Context(), []byte("key"), []byte("value"), node.LevelQuorum); err != nil {
		t.Fatal(err)
	}
	c.Close() // it would reconnect
	for i, server := range []running{a, b} {
		if err := errors.Join(server.end(), store.Restore(t.Context(), originals[i].Data, copies[i].Data, new(atomic.Int64))); err != nil {
			t.Fatal(err)
		}
	}
	return originals, copies
}

// runTogether runs servers until the returned function is called.
func runTogether(t *testing.T, cfgs ...Config) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var servers sync.WaitGroup
	for _, cfg := range cfgs {
		servers.Go(func() {
			if err := Run(ctx, context.Background(), cfg, Options{TuneStore: smallStore}); err != nil {
				t.Error(err)
			}
		})
	}
	return func() {
		cancel()
		servers.Wait()
	}
}

// Restored servers that are told whom to join never contact the addresses in their backups: not while they wait, not
// after a restart, and not as a ring.
func TestRestoredServersContactOnlySeeds(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		originals, copies := stoppedPair(t)
		for i, original := range originals {
			copies[i].Join = []string{copies[0].Listen}
			l, err := network.Listen("tcp", original.Listen)
			if err != nil {
				t.Fatal(err)
			}
			defer l.Close()
			go func() {
				if conn, err := l.Accept(); err == nil {
					t.Errorf("original %d was contacted", i)
					conn.Close()
				}
			}()
		}
		for _, present := range []int{1, 2, 2} {
			stop := runTogether(t, copies[:present]...)
			time.Sleep(20 * time.Second)
			if present == len(copies) {
				wantValue(t, copies[1].Listen, "key", "value")
			}
			stop()
		}
	})
}

// Without --join, the addresses in the backups are the only way to find the other servers.
func TestRestoredServersWithoutSeeds(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		originals, copies := stoppedPair(t)
		copies[0].Listen, copies[1].Listen = originals[0].Listen, originals[1].Listen
		defer runTogether(t, copies...)()
		time.Sleep(10 * time.Second)
		wantValue(t, copies[1].Listen, "key", "value")
	})
}
