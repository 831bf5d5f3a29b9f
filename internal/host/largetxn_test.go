package host

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/dataformat/redo"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/internal/testutil/testtier"
)

// Large transactions commit through the journal of a real server.
func TestLargeTransactionsCommit(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Bubble(t, testLargeTransactionsCommit)
}

func testLargeTransactionsCommit(t *testing.T) {
	cfg := inMemory()
	cfg.Resp, cfg.RespTimeout = "127.0.0.1:0", 2*time.Minute
	p := runRing(t, []Config{cfg}, Options{})[0]
	eventually(t, func() error {
		if p.upgrade.Format() < redo.Format {
			return fmt.Errorf("the ring still uses data format %d", p.upgrade.Format())
		}
		return nil
	})
	c := newRedisClient(t, visit(t, p.Doors()[0]))

	const keys, batch = 200_000, 1000
	del := []any{"DEL"}
	for i := range keys {
		del = append(del, fmt.Sprint("{q}:emails:", i))
	}
	const script = "local n = 0; for i = 0, ARGV[1] - 1 do n = n + redis.call('del', KEYS[1] .. i) end; return n"
	for _, command := range [][]any{del, {"EVAL", script, 1, "{q}:emails:", keys}} {
		for from := 1; from <= keys; from += batch {
			set := []any{"MSET"}
			for _, key := range del[from : from+batch] {
				set = append(set, key, "v")
			}
			c.must(set...)
		}
		if got := c.do(command...); got != fmt.Sprint(":", keys) {
			t.Fatalf("%s: got %.300q, want %d", command[0], got, keys)
		}
		c.want(":0", "EXISTS", del[1], del[keys/2], del[keys])
	}

	large := del[1 : 1+batch]
	for _, key := range large {
		c.must("SET", key, strings.Repeat("v", 50_000))
	}
	c.want("+OK", "MULTI")
	for _, key := range large {
		c.want("+QUEUED", "EXPIRE", key, 1000)
	}
	c.want(strings.Repeat(":1 ", batch-1)+":1", "EXEC")
	for _, key := range large {
		c.want(":1", "PERSIST", key)
		c.want(":50000", "STRLEN", key)
	}
}
