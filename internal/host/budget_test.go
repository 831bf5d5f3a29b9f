package host

import (
	"math"
	"testing"

	"github.com/chordkv/chord/internal/redis/quota"
)

// Whatever clients do, all shares together fit into the memory and the files that there are, and each is of some use.
func TestBudgetFits(t *testing.T) {
	const (
		mib     = 1 << 20
		program = 45 * mib // an idle process
		copies  = 5        // of what is being stored
	)
	for _, memory := range []int64{256 * mib, 512 * mib, 1 << 30, 4 << 30, 64 << 30} {
		b := newBudget(memory, 1024)
		if want := min(memory/16, math.MaxInt/8); int64(b.cache) != want {
			t.Errorf("%d MiB: the cache has %d bytes, want %d", memory/mib, b.cache, want)
		}
		all := program + b.cache + 5*b.memTable + copies*b.load + 2*b.unread + 3*b.frontends
		all += b.reads + quota.CreditFor(b.reads)
		all += 2 * (b.unread / 4) // large programs, and their replies
		if int64(all) > memory {
			t.Errorf("%d MiB: the shares are %d MiB: %+v", memory/mib, all/mib, b)
		}
	}
	for _, files := range []int{256, 512, 1024, 4096, 20_000, 1 << 20} {
		b := newBudget(0, files)
		all := ownFiles + files/4 + b.tables + b.conns
		if all > files || b.conns < minConns {
			t.Errorf("%d files: the shares are %d: %+v", files, all, b)
		}
	}
	much, unknown := newBudget(1<<40, 1<<20), newBudget(0, 1<<20)
	much.cache = 96 << 20 // the only share that keeps growing with the memory
	if much != unknown {
		t.Errorf("without a limit: got %+v, want %+v", unknown, much)
	}
}
