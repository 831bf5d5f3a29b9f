package host

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/rs/zerolog"

	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/access"
)

// A server that is stopped during or after the change of its ID releases its listener, its metrics and its directory.
// The ring is encrypted, to check that a provisional ID is enough to list its virtual nodes.
func TestAdoptReleasesEverything(t *testing.T) { memnet.Bubble(t, testAdoptReleasesEverything) }

func testAdoptReleasesEverything(t *testing.T) {
	founder := inMemory()
	founder.SecretFile = filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(founder.SecretFile, []byte(access.NewSecret().Hex()+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	first := runSeeded(t, founder, 1, listenAnywhere(t))
	first.await(t, first.ready)
	for _, during := range []bool{true, false} {
		cfg, l, registry := onDisk(t), listenAnywhere(t), prometheus.NewRegistry()
		cfg.Join, cfg.SecretFile = []string{first.addr}, founder.SecretFile
		stop, cancel := context.WithCancel(t.Context())
		adopted, families := false, 0
		o := Options{Listener: l, Registerer: registry, walkTime: 5 * testTimeout}
		o.Log = zerolog.New(io.Discard).Hook(zerolog.HookFunc(func(_ *zerolog.Event, _ zerolog.Level, msg string) {
			if strings.HasPrefix(msg, "chose a server ID") {
				if adopted = true; during {
					cancel()
				}
			}
		}))
		o.Ready = func(*rpc.Here) {
			got, _ := registry.Gather() // an error leaves families out
			families = len(got)
			cancel()
		}
		err := Run(stop, stop, cfg, o)
		cancel()
		if err != nil || !adopted || !during && families == 0 {
			t.Errorf("during %v: error %v, adopted %v, %d metric families", during, err, adopted, families)
		}
		if err := l.Close(); !errors.Is(err, net.ErrClosed) {
			t.Errorf("during %v: the listener was still open: %v", during, err)
		}
		if left, err := registry.Gather(); err != nil || len(left) > 0 {
			t.Errorf("during %v: %d metric families are left, error %v", during, len(left), err)
		}
		again, err := startProcess(t.Context(), cfg, Options{TuneStore: smallStore}, false)
		if err == nil {
			err = again.release()
		}
		if err != nil {
			t.Errorf("during %v: cannot use the data directory again: %v", during, err)
		}
	}
}
