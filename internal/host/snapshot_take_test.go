package host

import (
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/contract/cut"
	"github.com/chordkv/chord/internal/contract/restoring"
	"github.com/chordkv/chord/internal/snapshot/restore"
	"github.com/chordkv/chord/internal/snapshot/take"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/access"
)

// putVersions writes keys, and returns their versions.
func putVersions(t *testing.T, c *rpc.Client, keys, valueBytes int) map[string]node.Version {
	t.Helper()
	versions := make(map[string]node.Version)
	for i := range keys {
		r, err := c.Put(t.Context(), fmt.Append(nil, "key-", i), make([]byte, valueBytes), node.LevelQuorum)
		if err != nil {
			t.Fatal(err)
		}
		versions[fmt.Sprint("key-", i)] = r.Version
	}
	return versions
}

// takeVersions returns the versions in a snapshot. It calls perBatch before it accepts each batch.
func takeVersions(t *testing.T, c *rpc.Client, perBatch func()) (map[string]node.Version, error) {
	versions := make(map[string]node.Version)
	var info take.Info
	var last ring.ID
	return versions, take.Snapshot(t.Context(), c, func(i take.Info) error {
		info = i
		return nil
	}, func(records []node.Record) error {
		perBatch()
		for _, r := range records {
			if !last.Less(r.Place) || r.Version.Time > info.Clock {
				t.Errorf("%q at %v with version %v follows %v in %+v", r.Key, r.Place, r.Version, last, info)
			}
			last, versions[string(r.Key)] = r.Place, r.Version
		}
		return nil
	})
}

// A snapshot has each key once, without the writes that follow it, from any kind of store.
func TestTakeSnapshot(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		c := client(t, runRing(t, []Config{inMemory(), onDisk(t), inMemory(), inMemory()}, Options{})[0].Addr())
		want := putVersions(t, c, 100, 100)
		got, err := takeVersions(t, c, sync.OnceFunc(func() { putVersions(t, c, 200, 10) }))
		if err != nil || !maps.Equal(got, want) {
			t.Errorf("got %v and %v, want %v", err, got, want)
		}
	})
}

// A snapshot works while every key range has a quorum, and otherwise names the ranges. It is never silently incomplete.
func TestTakeSnapshotWithServersDown(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Bubble(t, func(t *testing.T) {
		l := startLab(t, 6, func(cfg *Config) { cfg.Grace, cfg.VNodes = time.Hour, 8 })
		c := client(t, l.Ring[0].Addr())
		want := putVersions(t, c, 100, 100)
		kill := func(i int) {
			if err := l.Kill(l.Ring[i].local.Identity.String()); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := takeVersions(t, c, sync.OnceFunc(func() { kill(1) })); !errors.Is(err, take.ErrInterrupted) {
			t.Errorf("a server died during the snapshot: got %v", err)
		}
		if got, err := takeVersions(t, c, func() {}); err != nil || !maps.Equal(got, want) {
			t.Errorf("one server is down: got %d keys and %v", len(got), err)
		}
		kill(2)
		kill(3)
		got, err := takeVersions(t, c, func() {})
		if len(got) > 0 || !errors.Is(err, node.ErrConsistency) || !strings.Contains(err.Error(), "of the ring): (") {
			t.Errorf("three servers are down: got %d keys and %v", len(got), err)
		}
	})
}

// A client may be slow. If it stops reading, writes continue, and the servers release their snapshots.
func TestTakeSnapshotSlowly(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Bubble(t, func(t *testing.T) {
		cfg := inMemory()
		cfg.VNodes = 1
		c := client(t, runRing(t, []Config{cfg, cfg, cfg}, Options{})[0].Addr())
		want := putVersions(t, c, 200, 100<<10) // more than the connections buffer
		if got, err := takeVersions(t, c, func() { time.Sleep(cut.MaxIdle / 5) }); err != nil || !maps.Equal(got, want) {
			t.Errorf("a slow client: got %d keys and %v", len(got), err)
		}
		var stuck sync.WaitGroup
		defer stuck.Wait()
		for range 2 {
			stuck.Go(func() {
				if _, err := takeVersions(t, c, sync.OnceFunc(func() { time.Sleep(2 * cut.MaxIdle) })); !errors.Is(err, take.ErrInterrupted) {
					t.Errorf("a stuck client: got %v", err)
				}
			})
		}
		time.Sleep(10 * time.Second)
		putVersions(t, c, 10, 10)
		if _, err := takeVersions(t, c, func() {}); err == nil || !strings.Contains(err.Error(), "busy with other snapshots") {
			t.Errorf("a third snapshot: got %v", err)
		}
		time.Sleep(cut.MaxIdle)
		if _, err := takeVersions(t, c, func() {}); err != nil {
			t.Errorf("the stuck clients still have their snapshots: %v", err)
		}
	})
}

func TestTakeSnapshotNeedsAnOperator(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		p, _ := startAllDoors(t, func(cfg *Config) { cfg.TLS = TLSOn })
		for grant, want := range map[string]error{"operator:alice": nil, "client:all write-all": access.ErrDenied} {
			pass, err := access.Load(tokenFor(t, p, grant))
			if err != nil {
				t.Fatal(err)
			}
			cfg := rpc.DefaultClientConfig(p.Addr())
			cfg.Access = pass
			c, err := rpc.NewClient(cfg)
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			if _, err := takeVersions(t, c, func() {}); !errors.Is(err, want) {
				t.Errorf("%s: got %v, want %v", grant, err, want)
			}
		}
	})
}

// A snapshot of a ring that is half restored would look complete.
func TestTakeSnapshotDuringARestore(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		to, file := ringAt(t, runRing(t, []Config{inMemory()}, Options{})[0].Addr()), snapshotFile(t, numberedRecords(10, 10))
		wantRestore(t, to, file[:len(file)-1], restore.ErrUnfinished)
		if _, err := takeVersions(t, to.Client, func() {}); !errors.Is(err, restoring.ErrIncomplete) {
			t.Errorf("got %v, want %v", err, restoring.ErrIncomplete)
		}
	})
}

// A large ring with little data takes far fewer round trips than it has key ranges. A large range is still complete.
func TestTakeSnapshotOverLongLinks(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Bubble(t, func(t *testing.T) {
		const servers, vnodes, roundTrip = 12, 16, 100 * time.Millisecond
		l := startLab(t, servers, func(cfg *Config) { cfg.VNodes, cfg.Listen = vnodes, memnet.Server(0).Addr() })
		c := client(t, l.Ring[0].Addr())
		want := putVersions(t, c, 400, 100)
		memnet.Clients.SetUplink(memnet.Link{Delay: roundTrip})
		var first time.Time
		got, err := takeVersions(t, c, sync.OnceFunc(func() { first = time.Now() }))
		memnet.Clients.SetUplink(memnet.Link{})
		if err != nil || !maps.Equal(got, want) {
			t.Fatalf("got %d keys and %v, want %d", len(got), err, len(want))
		}
		trips := time.Since(first) / roundTrip
		if trips == 0 || trips > servers*vnodes/3 {
			t.Errorf("%d key ranges took %d round trips", servers*vnodes, trips)
		}

		for i := range 3 {
			key := fmt.Sprint("large-", i)
			r, err := c.Put(t.Context(), []byte(key), make([]byte, 1<<20), node.LevelQuorum)
			if err != nil {
				t.Fatal(err)
			}
			want[key] = r.Version
		}
		if got, err := takeVersions(t, c, func() { time.Sleep(time.Second) }); err != nil || !maps.Equal(got, want) {
			t.Errorf("with large ranges and a slow client: got %d keys and %v, want %d", len(got), err, len(want))
		}
	})
}
