package host

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/node"
)

// fillReplicas writes strings until no owner accepts any.
func (s *limited) fillReplicas() {
	value := strings.Repeat("f", 8<<10)
	for refused := 0; refused < 100; s.fillers++ {
		refused++
		if got := s.client.do("SET", fmt.Sprint("filler", s.fillers), value); got == "+OK" {
			refused = 0
		}
	}
}

// The ordinary writes of a large server leave the reserve of its small replicas to stream workers and locks.
func TestUnequalRingCanBeDrained(t *testing.T) { memnet.Bubble(t, testUnequalRingCanBeDrained) }

func testUnequalRingCanBeDrained(t *testing.T) {
	s := startUnequal(t, "", 8<<20, 2<<20, 2<<20)[0]
	const streams = 20 // enough for every server to own some
	for i := range streams {
		s.client.must("XADD", i, "1-1", "job", "payload")
		s.client.must("XGROUP", "CREATE", i, "workers", 0)
	}
	s.fillReplicas()
	for i := range streams {
		lock := node.Op{Kind: node.OpPut, Key: fmt.Append(nil, "lock", i), Value: make([]byte, 1000), Shrinks: true}
		if _, err := s.core.Do(t.Context(), lock); err != nil {
			t.Errorf("%s: %v", lock.Key, err)
		}
		s.client.want("payload", "XREADGROUP", "GROUP", "workers", "w", "STREAMS", i, ">")
		s.client.want(":1", "XACK", i, "workers", "1-1")
	}
}

// Transactions that delete keys or set their TTLs need no reserve, at the owner or at its replicas.
func TestTransactionsOutlastTheReserve(t *testing.T) {
	memnet.Bubble(t, testTransactionsOutlastTheReserve)
}

func testTransactionsOutlastTheReserve(t *testing.T) {
	for _, limits := range [][]int{{4 << 20}, {5 << 20, 4 << 20, 4 << 20}} {
		all := startUnequal(t, "", limits...)
		c := all[0].client
		const keys = 60 // their journal is staged, and is larger than the reserve
		for i := range keys {
			c.must("SET", fmt.Sprint("{t}", i), strings.Repeat("v", 50_000))
		}
		for _, s := range all {
			eventually(t, func() error {
				if n := s.data.Records.Stats().MemoryBytes; n < keys*50_000 || !s.upgrade.Complete() {
					return fmt.Errorf("%s is not ready, and stores %d bytes", s.Addr(), n)
				}
				return nil
			})
		}
		for _, s := range all {
			s.useUpReserve()
		}
		for _, n := range []int{2, keys} {
			c.want("+OK", "MULTI")
			for i := range n {
				c.want("+QUEUED", "EXPIRE", fmt.Sprint("{t}", i), 1000)
			}
			c.want(strings.Repeat(":1 ", n-1)+":1", "EXEC")
		}
		c.want(":2", "EVAL", "return redis.call('del', unpack(KEYS))", 3, "{t}0", "{t}1", "{t}missing")
		c.want(":2", "DEL", "{t}2", "{t}3")
		c.want("-OOM", "EVAL", "redis.call('del', KEYS[1]); redis.call('set', KEYS[2], 'v')", 2, "{t}4", "{t}new")
	}
}
