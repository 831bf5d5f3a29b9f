package memcache

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/chordkv/chord/internal/redis/quota"
	"github.com/chordkv/chord/internal/testutil/doortest"
	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/rpc/door"
)

// Large reads draw on the budget. They are refused if the budget is too small, and wait while it is in use.
func TestLargeReadsUseTheBudget(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		p := doortest.New(t)
		d := New(Config{Keys: door.NewLocalKeys(p, p.Local()), MaxValue: 1 << 20})
		send := func(pool *quota.Pool, request string) string {
			conn, _ := net.Pipe()
			s, account := d.Session(conn), pool.NewAccount()
			defer s.Close()
			defer func() { account.Settle(0) }()
			var r door.Run
			s.Serve(account.Context(), []byte(request+"\r\n"), &r)
			return string(r.Out)
		}
		const budget, size = 4 << 20, 200_000
		pool := quota.NewPool(budget)
		send(pool, fmt.Sprintf("set k 0 0 %d\r\n%s", size, strings.Repeat("v", size)))
		for _, request := range []string{"get k", "get k k k", "gat 100 k", "mg k v", "mg k v N100", "get" + strings.Repeat(" x", 500)} {
			if got := send(quota.NewPool(quota.Allowance), request); got != noReplyMemory+"\r\n" {
				t.Errorf("%.20s without a budget: got %.80q, want %s", request, got, noReplyMemory)
			}
			read, reply := pool.NewAccount(), make(chan string, 1)
			quota.From(read.Context()).Force(budget)
			written := read.Settle(budget + quota.Allowance)
			go func() { reply <- send(pool, request) }()
			if synctest.Wait(); len(reply) > 0 {
				t.Errorf("%.20s did not wait", request)
			}
			written()
			if got := <-reply; got != send(pool, request) || strings.Contains(got, "ERROR") {
				t.Errorf("%.20s after waiting: got %.80q", request, got)
			}
		}
		if used := pool.Used(); used != 0 {
			t.Errorf("%d bytes are still held", used)
		}
	})
}
