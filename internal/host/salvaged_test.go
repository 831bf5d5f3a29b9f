package host

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

// salvageWithoutManifest deletes the manifest of a stopped server, and salvages its store.
func salvageWithoutManifest(t *testing.T, cfg Config) {
	records := filepath.Join(cfg.Data, "records")
	manifests, err := filepath.Glob(filepath.Join(records, "MANIFEST-*"))
	mustSucceed(t, err)
	for _, name := range manifests {
		mustSucceed(t, os.Remove(name))
	}
	_, err = store.Salvage(t.Context(), records, new(atomic.Int64))
	mustSucceed(t, err)
}

// A write that only salvaged stores have survives a forced election that continues with an outdated replica.
func TestSalvagedRecordsSurviveRecovery(t *testing.T) {
	testtier.FullOnly(t)
	for _, salvaged := range []int{1, 2} {
		memnet.Run(t, fmt.Sprint(salvaged), func(t *testing.T) {
			w := startExaminedRing(t, 3, func(cfg *Config) { cfg.Store, cfg.Data, cfg.MaxMemory = StorePebble, t.TempDir(), 0 })
			eventually(t, func() error { // the first server has no --join, so it finds the third only by a saved address
				if peers := w.servers[0].data.Peers(); len(peers) < 2 {
					return fmt.Errorf("the first server has saved only the peers %v", peers)
				}
				return nil
			})
			w.servers[2].crash()
			put(t, w.servers[0].cfg.Listen, "missed", "value")
			w.servers[0].crash()
			w.servers[1].crash()
			running := []*examinedServer{w.start(w.servers[2].cfg, 3)}
			for i, p := range w.servers[:salvaged] {
				salvageWithoutManifest(t, p.cfg)
				running = append(running, w.start(p.cfg, byte(i+1)))
			}
			time.Sleep(30 * time.Second) // the outdated server resumes the ring, and the others join it
			for _, p := range running {
				if len(unavailableRanges(p.core.Status())) > 0 {
					_, err := p.recovery.recoverKeys(t.Context(), ring.FullArc())
					mustSucceed(t, err)
				}
			}
			put(t, running[0].cfg.Listen, "missed", "the ring is available")
			for _, p := range running[1:] {
				key := []byte("missed")
				if r, err := p.data.Aside.Get(p.core.Placement().Of(key), key); err != nil || string(r.Value) != "value" {
					t.Errorf("%s has set %q aside (error: %v), want the salvaged value", p.cfg.Listen, r.Value, err)
				}
			}
		})
	}
}

// The manual's procedure for a salvaged majority: with a restored copy of the intact store, the ring merges all stores.
func TestSalvagedMajorityMergesWithRestoredCopy(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Bubble(t, func(t *testing.T) {
		w := startExaminedRing(t, 3, func(cfg *Config) { cfg.Store, cfg.Data, cfg.MaxMemory = StorePebble, t.TempDir(), 0 })
		put(t, w.servers[0].cfg.Listen, "deleted", "value")
		time.Sleep(time.Second) // until all have the key, and have saved their peers
		w.servers[2].crash()
		put(t, w.servers[0].cfg.Listen, "missed", "value")
		_, err := w.servers[0].core.Do(t.Context(), node.Op{Kind: node.OpDelete, Key: []byte("deleted")})
		mustSucceed(t, err)
		for _, p := range w.servers[:2] {
			p.crash()
			salvageWithoutManifest(t, p.cfg)
		}
		intact := w.servers[2].cfg.Data
		copied, records := restoredCopy(t, intact), filepath.Join(intact, "records")
		mustSucceed(t, os.RemoveAll(records), os.Rename(filepath.Join(copied, "records"), records))
		for i, p := range w.servers {
			w.servers[i] = w.start(p.cfg, byte(i+1))
		}
		time.Sleep(30 * time.Second)
		for key, want := range map[string]string{"missed": "value", "deleted": ""} {
			if r, err := w.servers[2].core.Do(t.Context(), node.Op{Kind: node.OpGet, Key: []byte(key)}); err != nil || string(r.Value) != want {
				t.Errorf("%s: got %q and %v, want %q", key, r.Value, err, want)
			}
		}
	})
}

// A server that cannot set its salvaged records aside does not join, and tries again at its next start.
func TestSalvagedServerJoinsOnlyWithACopy(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		cfg, other := onDisk(t), inMemory()
		first := mustStart(t, cfg)
		put(t, cfg.Listen, "key", "value")
		other.Join = []string{cfg.Listen}
		cfg.Join = []string{mustStart(t, other).addr}
		mustSucceed(t, first.end())
		salvageWithoutManifest(t, cfg)
		write(t, filepath.Join(cfg.Data, "set-aside"), "not a directory")
		ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
		defer cancel()
		for range 2 {
			err := Run(ctx, t.Context(), cfg, Options{TuneStore: smallStore})
			if err == nil || !strings.Contains(err.Error(), "set the salvaged records aside") {
				t.Fatalf("got %v, want a refusal", err)
			}
		}
	})
}

func TestLoneSalvagedServerLogsOnlyTheLoss(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		cfg := onDisk(t)
		first := mustStart(t, cfg)
		put(t, cfg.Listen, "key", "value")
		mustSucceed(t, first.end())
		salvageWithoutManifest(t, cfg)
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		var log strings.Builder
		mustSucceed(t, Run(ctx, t.Context(), cfg, Options{TuneStore: smallStore, Log: zerolog.New(zerolog.SyncWriter(&log))}))
		if got := log.String(); !strings.Contains(got, "may have lost writes") || strings.Contains(got, "several backups") || strings.Contains(got, "set aside") {
			t.Errorf("got the log:\n%s", got)
		}
	})
}
