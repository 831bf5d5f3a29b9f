package chord_test

import (
	"errors"
	"testing"
	"time"

	"github.com/chordkv/chord"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/internal/testutil/testtier"
)

func TestReadOffline(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Bubble(t, func(t *testing.T) {
		ctx := t.Context()
		start := func(host memnet.Host, join ...string) *chord.Ring {
			r, err := chord.Start(ctx, chord.Config{Listen: host.Addr(), Join: join, Data: t.TempDir(), PeerToPeer: true, WorkOffline: true})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = r.Close() })
			return r
		}
		home, other := memnet.Server(0), memnet.Server(1)
		r := start(home)
		start(other, r.Addr())
		time.Sleep(10 * time.Second)
		var offline bool
		if err := r.Put(ctx, "k", []byte("old"), chord.ReadOffline(&offline)); err != nil || offline {
			t.Fatalf("a put with a quorum: got offline %v, %v", offline, err)
		}

		memnet.Connect(memnet.Link{Down: true}, home, other)
		defer memnet.Connect(memnet.Link{}, home, other)
		time.Sleep(20 * time.Second)
		if err := r.Put(ctx, "k", []byte("new"), chord.ReadOffline(&offline)); err != nil || !offline {
			t.Errorf("a put without a quorum: got offline %v, %v", offline, err)
		}
		if a := r.Batch(ctx, chord.Get("k"))[0]; string(a.Value) != "new" || !a.Offline {
			t.Errorf("a get: got %+v, want the new value and Offline", a)
		}
		if err := r.CompareAndSwap(ctx, "k", []byte("other"), nil); !errors.Is(err, chord.ErrUnavailable) {
			t.Errorf("a comparison with the copy: got %v, want ErrUnavailable", err)
		}
		if _, err := r.Increment(ctx, "n", 1); !errors.Is(err, chord.ErrUnavailable) || errors.Is(err, chord.ErrUnknown) {
			t.Errorf("an increment: got %v, want ErrUnavailable", err)
		}
	})
}
