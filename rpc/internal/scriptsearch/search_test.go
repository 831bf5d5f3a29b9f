package scriptsearch

import (
	"context"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/redis/lua"
	"github.com/chordkv/chord/internal/testutil/raced"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
)

const (
	servers   = 40
	hung      = 2 // this server never responds
	roundTrip = time.Millisecond
)

// position is a server that knows only its next two successors.
type position int

func (position) Nodes() []ring.Ref { return make([]ring.Ref, 1) }

func (p position) Neighbors(ring.ID) (ring.View, error) {
	return ring.View{Succs: []ring.Ref{{Addr: strconv.Itoa(int(p+1) % servers)}, {Addr: strconv.Itoa(int(p+2) % servers)}}}, nil
}

func newRing() (all []*Service, calls *atomic.Int64) {
	calls = new(atomic.Int64)
	call := func(ctx context.Context, addr string, request *chordv1.ScriptRequest) (*chordv1.ScriptResponse, error) {
		calls.Add(1)
		i, _ := strconv.Atoi(addr)
		delay := roundTrip
		if i == hung {
			delay = time.Hour
		}
		select {
		case <-time.After(delay):
			return all[i].Script(ctx, request)
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	for i := range servers {
		all = append(all, New(strconv.Itoa(i), lua.New(), position(i), call))
	}
	return all, calls
}

// A search and a flush reach a server that is no neighbor. The search does not wait for one that hangs.
func TestWalkReachesEveryServer(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		all, _ := newRing()
		ctx, far, began := t.Context(), all[servers-1].cache, time.Now()
		p, _ := far.Load([]byte("return 1"))
		if source, _ := all[0].Begin(ctx).Find(ctx, p.Sum); string(source) != "return 1" || time.Since(began) > servers*roundTrip {
			t.Errorf("got %q after %v", source, time.Since(began))
		}
		all[0].Begin(ctx).Flush(ctx)
		if far.Find(p.Sum) != nil {
			t.Error("the script has survived the flush")
		}
	})
}

// A pipeline asks once for each missing script, waits once for a server that hangs, and keeps half of its time.
func TestMissesAreBounded(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		const timeout = 4 * time.Second
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		defer cancel()
		all, calls := newRing()
		search, began := all[0].Begin(ctx), time.Now()
		for i := range 1000 {
			search.Find(ctx, strconv.Itoa(i%2))
		}
		if got, want := calls.Load(), int64(2*(servers-1)-1); got != want || time.Since(began) > callTimeout+servers*roundTrip {
			t.Errorf("two missing scripts took %v and %d calls, want %d calls", time.Since(began), got, want)
		}
		for i := range 1000 {
			search.Find(ctx, strconv.Itoa(i))
		}
		if got := time.Since(began); got != timeout/2 {
			t.Errorf("many missing scripts took %v, want %v", got, timeout/2)
		}
	})
}
