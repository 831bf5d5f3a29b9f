package resp

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/doortest"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/door"
)

// metered is a ring that counts the work of scans and flushes.
type metered struct {
	door.Ring
	reads, pages, deletes atomic.Int64

	deleteTime time.Duration
	maxDeletes int64 // later deletes fail; 0 for no limit
}

func (m *metered) Scan(ctx context.Context, arc ring.Arc, after node.Cursor, o rpc.ScanOptions, fn func(node.Record) error) error {
	only, passed := o.Only, o.Passed
	o.Only = func(key []byte) bool {
		read := only(key)
		if read {
			m.reads.Add(1)
		}
		return read
	}
	o.Passed = func(c node.Cursor) error {
		if m.pages.Add(1); passed == nil {
			return nil
		}
		return passed(c)
	}
	return m.Ring.Scan(ctx, arc, after, o, fn)
}

func (m *metered) Do(ctx context.Context, op node.Op) (node.Result, error) {
	if op.Kind == node.OpDelete {
		if time.Sleep(m.deleteTime); m.deletes.Add(1) > m.maxDeletes && m.maxDeletes > 0 {
			m.deletes.Add(-1)
			return node.Result{}, node.ErrMinority
		}
	}
	return m.Ring.Do(ctx, op)
}

// withKeys returns a client of a metered ring that holds n keys.
func withKeys(t *testing.T, n int) (talk, *metered) {
	p := doortest.New(t)
	m := &metered{Ring: p}
	c, mset := newDoor(t, p, Config{Keys: door.NewKeys(m), AllowFlush: true}).talk(t), []string{"mset"}
	for i := range n {
		mset = append(mset, fmt.Sprint("k", i), "v")
	}
	c.ask(mset...)
	return c, m
}

func TestScansDoNotReadDeletedKeys(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		const deleted = 3000
		c, m := withKeys(t, deleted)
		c.say("flushall\r\nset live v\r\n")
		for command, want := range map[string]string{
			"scan 0 count 1": "*2 $1 0 *1 $4 live", "keys *": "*1 $4 live", "dbsize": ":1", "randomkey": "$4 live",
			"flushdb\r\nset live v": "+OK +OK",
		} {
			m.reads.Store(0)
			m.pages.Store(0)
			m.deletes.Store(0)
			if got := c.say(command + "\r\n"); got != want {
				t.Errorf("%q: got %q, want %q", command, got, want)
			}
			if reads, pages, deletes := m.reads.Load(), m.pages.Load(), m.deletes.Load(); reads > 1 || deletes > 1 || pages > deleted/50 {
				t.Errorf("%q with one key and %d deleted keys: %d reads, %d deletes and %d pages", command, deleted, reads, deletes, pages)
			}
		}
	})
}

// A flush is not limited by the timeout of other scans, and a retry deletes only the keys that are left.
func TestFlushMakesProgress(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		const keys = 3000
		c, m := withKeys(t, keys)
		m.deleteTime, m.maxDeletes = scanTimeout/2, keys/3
		if got := c.say("flushall\r\n"); !strings.HasPrefix(got, "-UNKNOWN") {
			t.Fatalf("a flush that fails midway: got %q, want UNKNOWN", got)
		}
		m.maxDeletes = 0
		if got, want := c.say("flushall\r\ndbsize\r\n"), "+OK :0"; got != want {
			t.Errorf("the retry: got %q, want %q", got, want)
		}
		if deletes, reads := m.deletes.Load(), m.reads.Load(); deletes != keys || reads != 0 {
			t.Errorf("both flushes together: %d deletes and %d reads, want %d and 0", deletes, reads, keys)
		}
	})
}

// oneKeyPages is a ring whose scans report every key as the end of a page, and skip the keys that start with "k" as if
// they were deleted.
type oneKeyPages struct{ door.Ring }

func (s oneKeyPages) Scan(ctx context.Context, arc ring.Arc, after node.Cursor, o rpc.ScanOptions, fn func(node.Record) error) error {
	return s.Ring.Scan(ctx, arc, after, rpc.ScanOptions{Bare: true}, func(r node.Record) error {
		if r.Key[0] != 'k' && o.Only(r.Key) {
			if err := fn(r); err != nil {
				return err
			}
		}
		return o.Passed(node.Cursor{Place: r.Place, Key: r.Key})
	})
}

// SCAN returns a cursor instead of passing over any number of deleted keys in one call, and misses no key by that.
func TestScanPausesAmongDeletedKeys(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c, m := withKeys(t, 5*maxListings)
		c.say("mset a v b v c v\r\n")
		c = New(Config{Keys: door.NewKeys(oneKeyPages{m.Ring}), MaxValue: 1 << 20}).talk(t)
		calls, found := 0, 0
		for cursor := "0"; calls == 0 || cursor != "0"; calls++ {
			reply := strings.Fields(c.say("scan " + cursor + "\r\n"))
			cursor, found = reply[2], found+(len(reply)-4)/2
		}
		if calls < 5 || found != 3 {
			t.Errorf("got %d keys in %d calls, want 3 keys in at least 5 calls", found, calls)
		}
	})
}
