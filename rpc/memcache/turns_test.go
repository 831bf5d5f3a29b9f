package memcache_test

import (
	"context"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
	"github.com/chordkv/chord/rpc/memcache"
)

// slowWrites is a ring whose writes take 0.95 s.
type slowWrites struct{ steady }

func (r slowWrites) Do(ctx context.Context, op node.Op) (node.Result, error) {
	if op.Kind != node.OpGet {
		time.Sleep(950 * time.Millisecond)
	}
	return r.steady.Do(ctx, op)
}

// A client that does not wait for a write is not kept waiting by it: what follows on that key is answered by its own
// deadline, other keys at once. No command overtakes another.
func TestWriteThatNobodyWaitsFor(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		s := memcache.New(memcache.Config{Keys: door.NewKeys(slowWrites{}), MaxValue: maxValue}).Session(nil)
		defer s.Close()
		for _, x := range []struct {
			send, want string
			takes      time.Duration
		}{
			{"set a 0 0 1 noreply\r\n1\r\n", "", 0},
			{"get c\r\n", "VALUE c 3221225472 7\r\n7777777\r\nEND\r\n", 0},
			{"get a c\r\n", "VALUE c 3221225472 7\r\n7777777\r\nSERVER_ERROR try again, nothing applied\r\n", 400 * time.Millisecond},
			{"set a 0 0 1 noreply\r\n1\r\nincr a 1\r\nversion\r\n", "SERVER_ERROR try again, nothing applied\r\nVERSION 1.6.45\r\n", 400 * time.Millisecond},
			{"get a\r\n", "SERVER_ERROR try again, nothing applied\r\n", 400 * time.Millisecond},
			{"get a\r\n", "SERVER_ERROR try again, nothing applied\r\n", 400 * time.Millisecond},
			{"get a\r\n", "VALUE a 1073741824 5\r\n77777\r\nEND\r\n", 300 * time.Millisecond}, // both writes are done 1.9 s after the first
		} {
			began := time.Now()
			ctx, cancel := context.WithTimeout(t.Context(), 400*time.Millisecond)
			var r door.Run
			s.Serve(ctx, []byte(x.send), &r)
			cancel()
			if took := time.Since(began); string(r.Out) != x.want || took > x.takes {
				t.Errorf("%q after %v: got %q, want %q after %v", x.send, took, r.Out, x.want, x.takes)
			}
		}
	})
}
