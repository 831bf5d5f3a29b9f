package host

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
)

// A copy of a lone server stays out, even after the original has stopped. A move is no copy, and takes no longer.
func TestCopyOfLoneServerStaysOut(t *testing.T) {
	for _, tls := range testtier.Pick([]string{TLSOn}, []string{TLSOn, TLSAuto}) {
		memnet.Run(t, tls, func(t *testing.T) {
			cfg, twin := onDisk(t), onDisk(t)
			cfg.TLS, twin.TLS = tls, tls
			mustSucceed(t, mustStart(t, cfg).end())
			mustSucceed(t, os.Remove(twin.Data), os.CopyFS(twin.Data, os.DirFS(cfg.Data)), os.Chmod(twin.Data, 0o700))
			original := mustStart(t, cfg)
			for range 2 {
				if _, err := start(t, twin); !errors.Is(err, node.ErrTaken) {
					t.Fatalf("got %v, want node.ErrTaken", err)
				}
				mustSucceed(t, original.end())
			}
			mustSucceed(t, os.Remove(filepath.Join(twin.Data, duplicateName)))
			began := time.Now()
			mustStart(t, twin)
			if took := time.Since(began); took > 100*time.Millisecond { // a few backoffs of 1 ms
				t.Errorf("the start at a new address took %v", took)
			}
		})
	}
}

// Another ring at a lone server's former address is neither a copy nor a finding.
func TestOtherRingAtFormerAddress(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Bubble(t, func(t *testing.T) {
		moved, other := onDisk(t), inMemory()
		mustSucceed(t, mustStart(t, moved).end())
		other.Listen, moved.Listen = moved.Listen, onDisk(t).Listen
		p := (&examinedRing{t: t}).start(other, 1)
		put(t, other.Listen, "key", "value")
		mustStart(t, moved)
		if got := p.otherRing.troubles(); len(got) > 0 {
			t.Errorf("the other ring reports %v", got)
		}
	})
}

// A salvaged store has no promises that could name its server's former address. The others must not wait for it.
func TestSalvagedServerMayMove(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Bubble(t, func(t *testing.T) {
		w := startExaminedRing(t, 3, func(cfg *Config) { cfg.Store, cfg.Data, cfg.MaxMemory = StorePebble, t.TempDir(), 0 })
		put(t, w.servers[0].cfg.Listen, "key", "value")
		for _, p := range w.servers {
			eventually(t, func() error {
				if peers := p.data.Peers(); len(peers) < 2 {
					return fmt.Errorf("%s has saved only the peers %v", p.cfg.Listen, peers)
				}
				return nil
			})
		}
		for _, p := range w.servers {
			p.crash()
		}
		w.servers[2].cfg.Listen = "127.0.0.1:7490"
		var running []*examinedServer
		for i, p := range w.servers {
			salvageWithoutManifest(t, p.cfg)
			running = append(running, w.start(p.cfg, byte(i+1)))
		}
		time.Sleep(30 * time.Second) // far more than a re-creation takes, and far less than the wait for a missing server
		for _, p := range running {
			if !p.core.Ready() {
				t.Fatalf("%s is outside its ring: %v", p.cfg.Listen, p.member.whyOutside())
			}
		}
		wantValue(t, running[2].cfg.Listen, "key", "value")
	})
}
