package host

import (
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/dataformat"
	"github.com/chordkv/chord/internal/host/datadir"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/internal/testutil/spoil"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
)

// A peer restarts within its program when it moves, so the program cannot apply the saved settings.
func TestAdoptedSettingsSurviveMove(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		first := newLaptop(t, "10.0.0.1")
		first.cfg.Replicas, first.cfg.ForgetDead = 2, time.Hour
		first.start().awaitStarts("10.0.0.1")
		l := newLaptop(t, "10.0.0.2", first.cfg.Listen)
		l.asPeer = func(c Config, s *node.PeerSettings) Config {
			c.Replicas, c.ForgetDead = s.Replicas, s.ForgetDead
			return c
		}
		l.start().awaitStarts("10.0.0.2")
		l.connect("10.0.0.44")
		l.awaitStarts("10.0.0.2", "10.0.0.44")
		h, err := client(t, "10.0.0.44:7400").Hello(t.Context())
		if want := (node.PeerSettings{Replicas: 2, ForgetDead: time.Hour}); err != nil || *h.PeerSettings != want {
			t.Errorf("got %+v and %v, want %+v", h.PeerSettings, err, want)
		}
	})
}

// A backup and a restore include the adopted settings. A peer refuses to start if they are corrupt, and starts after the
// remedy.
func TestSavedPeerSettings(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		cfg, want := onDisk(t), node.PeerSettings{Replicas: 2, ForgetDead: time.Hour, WorkOffline: true}
		cfg.PeerToPeer = true
		open := func() (*process, error) { return startProcess(t.Context(), cfg, Options{TuneStore: smallStore}, false) }
		p, err := open()
		mustSucceed(t, err)
		backup := filepath.Join(t.TempDir(), "backup")
		mustSucceed(t, p.data.Keep(dataformat.AdoptedFile, nil), p.data.AdoptSettings(want), p.data.Backup(backup), p.release())
		restored := filepath.Join(t.TempDir(), "restored")
		mustSucceed(t, store.Restore(t.Context(), backup, restored, new(atomic.Int64)))
		for _, dir := range []string{backup, restored} {
			if got, err := datadir.AdoptedSettings(dir); err != nil || got == nil || *got != want || !datadir.AdoptedPeerToPeer(dir) {
				t.Errorf("%s has %+v and %v (peer: %v), want %+v", dir, got, err, datadir.AdoptedPeerToPeer(dir), want)
			}
		}

		path := filepath.Join(cfg.Data, dataformat.PeerSettingsFile)
		intact := readDirFiles(t, cfg.Data)[dataformat.PeerSettingsFile]
		for _, d := range spoil.All(intact, 2, rand.New(rand.NewPCG(1, 0))) {
			if d.Kind == spoil.Delete || d.Kind == spoil.Unreadable {
				continue
			}
			mustSucceed(t, os.WriteFile(path, d.Of(intact), 0o600))
			before := readDirFiles(t, cfg.Data)
			if _, err := open(); err == nil || !strings.Contains(err.Error(), path) || !strings.Contains(err.Error(), "you can delete it") {
				t.Fatalf("%v: got %v, want a refusal with a remedy", d, err)
			}
			if !maps.EqualFunc(before, readDirFiles(t, cfg.Data), slices.Equal) {
				t.Errorf("%v: the refusal has changed the directory", d)
			}
		}
		mustSucceed(t, os.Remove(path))
		p, err = open()
		mustSucceed(t, err)
		mustSucceed(t, p.release())
	})
}
