package chord

import (
	"context"

	"github.com/chordkv/chord/internal/host"
)

// TB is the part of testing.TB that [Test] uses.
type TB interface {
	Helper()
	Fatal(args ...any)
	Errorf(format string, args ...any)
	Cleanup(func())
}

// Test starts a ring of n in-memory servers on free ports, and stops the servers when the test ends. To test how your
// code copes with losing a server, close one of the returned servers.
func Test(t TB, n int) []*Ring {
	t.Helper()
	cfgs := make([]host.Config, n)
	for i := range cfgs {
		cfg, _, err := Config{Listen: "127.0.0.1:0"}.settings(context.Background())
		if err != nil {
			t.Fatal(err)
		}
		cfg.StayOnStop = true // closing a server stands for losing it
		cfgs[i] = cfg
	}
	all, end := context.WithCancel(context.Background())
	members, err := host.StartRing(all, cfgs, host.Options{Version: version()})
	if err != nil {
		end()
		t.Fatal(err)
	}
	rings := make([]*Ring, n)
	for i, p := range members {
		r := newRing(all)
		r.run(func(stop context.Context) error { return p.Run(stop, context.Background()) })
		rings[i] = r
	}
	t.Cleanup(func() {
		end()
		for _, r := range rings {
			if err := r.Close(); err != nil {
				t.Errorf("stop the ring: %v", err)
			}
		}
	})
	for i, p := range members {
		rings[i].here.Store(p.Here())
		if err := rings[i].enter(); err != nil {
			t.Fatal(err)
		}
	}
	return rings
}
