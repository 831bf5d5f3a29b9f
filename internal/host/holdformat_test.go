package host

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/host/upgrade"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/internal/testutil/testtier"
)

// With --hold-data-format, the directories stay readable for the older build until an operator ends the hold. They
// become readable again at the first restart after the ring has switched back.
func TestHoldDataFormat(t *testing.T) {
	for _, n := range testtier.Pick([]int{1}, []int{1, 3}) {
		memnet.Run(t, fmt.Sprint(n), func(t *testing.T) {
			w := &examinedRing{t: t}
			for i := range n {
				cfg := onDisk(t)
				if i == 0 {
					cfg.HoldDataFormat = 8 // the hold also binds servers without the flag
				} else {
					cfg.Join = []string{w.servers[0].cfg.Listen}
				}
				w.servers = append(w.servers, w.start(cfg, byte(i+1)))
				put(t, cfg.Listen, "key", "value")
			}
			want := func(ring, directory int) {
				t.Helper()
				time.Sleep(20 * time.Second)
				for _, p := range w.servers {
					if got := upgrade.ReadDirectory(p.cfg.Data); got.Step.Format() != ring || !got.Step.Stable() || got.Format != directory {
						t.Fatalf("%s uses format %d (%v) in a directory of format %d, want %d and %d", p.Addr(), got.Step.Format(), got.Step.Stage(), got.Format, ring, directory)
					}
				}
			}
			request := func(format int) {
				if err := w.servers[n-1].upgrade.Request(format); err != nil {
					t.Fatal(err)
				}
			}
			restart := func() {
				for i, p := range w.servers {
					p.crash()
					cfg := p.cfg
					cfg.HoldDataFormat = 8
					wantRefusalsKeepFormat(t, cfg)
					w.servers[i] = w.start(cfg, byte(i+1))
					time.Sleep(5 * time.Second)
				}
			}
			want(8, 8)
			request(9)
			want(9, 9)
			restart()
			want(9, 9)
			request(8)
			want(8, 9)
			for range 2 {
				restart()
				want(8, 8)
			}
			wantValue(t, w.servers[0].cfg.Listen, "key", "value")
			request(9)
			want(9, 9)
		})
	}
}

// wantRefusalsKeepFormat starts a stopped server with a wrong flag, and then with a corrupt file.
func wantRefusalsKeepFormat(t *testing.T, cfg Config) {
	t.Helper()
	before, corrupt := upgrade.ReadDirectory(cfg.Data), filepath.Join(cfg.Data, "founders.json")
	wantRefusal := func(cfg Config, cause string) {
		t.Helper()
		if _, err := startProcess(t.Context(), cfg, Options{}, false); err == nil || !strings.Contains(err.Error(), cause) {
			t.Fatalf("got %v, want a refusal because of %s", err, cause)
		}
		if got := upgrade.ReadDirectory(cfg.Data); got != before {
			t.Fatalf("the refusal because of %s has changed the directory from %+v to %+v", cause, before, got)
		}
	}
	wrong := cfg
	wrong.VNodes++
	wantRefusal(wrong, "--vnodes")
	write(t, corrupt, "corrupt")
	wantRefusal(cfg, "founders.json")
	mustSucceed(t, os.Remove(corrupt))
}

// A new server knows nothing of its ring's switch, so neither a request nor its flag may hold a ring of format 9.
func TestNewServerCannotHoldSwitchedRing(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		w, seed, cfg := &examinedRing{t: t}, onDisk(t), onDisk(t)
		first := w.start(seed, 1)
		eventually(t, func() error { return upgraded(t, seed.Listen) })
		first.crash()
		cfg.Join, cfg.HoldDataFormat = []string{seed.Listen}, 8
		late := w.start(cfg, 2)
		if err := late.upgrade.Request(8); err == nil {
			t.Error("a server outside any ring has held the format")
		}
		w.start(seed, 1)
		time.Sleep(time.Minute)
		if err := errors.Join(upgraded(t, seed.Listen), upgraded(t, cfg.Listen)); err != nil {
			t.Error(err)
		}
	})
}
