package host

import (
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/internal/testutil/netcost"
	"github.com/chordkv/chord/internal/testutil/testtier"
)

// A small change to a long value costs about as many bytes between servers as a small SET, for a client that sends 25
// commands per second, and so shares no commit.
func TestBytesOfSmallChanges(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Run(t, "three servers", func(t *testing.T) {
		hosts := distantHosts()
		memnet.Connect(memnet.Link{Delay: netcost.RoundTrip / 2}, hosts...)
		r := startRingOn(t, nil)
		c := r.dial(r.shard)
		text := func(n int) string {
			b := make([]byte, n/2)
			rand.Read(b) // never fails
			return hex.EncodeToString(b)
		}
		fill := func(n int, start string, element func(i int) []any) {
			args := anys(strings.Fields(start))
			for i := range n {
				args = append(args, element(i)...)
			}
			c.must(args...)
		}
		fill(2000, "RPUSH list", func(int) []any { return []any{text(100)} })
		fill(20_000, "ZADD board", func(i int) []any { return []any{i, fmt.Sprint("member", i)} })
		fill(100, "HSET hash", func(i int) []any { return []any{fmt.Sprint(i, strings.Repeat("f", 50)), i} })
		fill(20_000, "PFADD visitors", func(i int) []any { return []any{i} })
		c.must("SET", "log", text(50_000))
		c.must("SET", "page", text(50_000))
		c.must("SET", "bitmap", text(128<<10))

		commands := testtier.Pick(60, 1000)
		cost := func(command func(i int) []any) float64 {
			c.must(command(commands)...) // writes the pages that the first fill has left in the head
			time.Sleep(15 * time.Second) // for the checkpoint and the sweep after the previous row
			before := memnet.Between(hosts...)
			for i := range commands {
				c.must(command(i)...)
				time.Sleep(netcost.RoundTrip)
			}
			return float64(memnet.Between(hosts...)-before) / float64(commands)
		}
		set := cost(func(i int) []any { return []any{"SET", i, text(100)} })
		for _, row := range []struct {
			most    float64
			command func(i int) []any
		}{
			{4, func(int) []any { return []any{"RPUSH", "list", text(100)} }},
			{4, func(int) []any { return []any{"XADD", "stream", "*", "f", text(100)} }},
			{4, func(i int) []any { return []any{"HINCRBY", "hash", fmt.Sprint(i%100, strings.Repeat("f", 50)), 1} }},
			{4, func(int) []any { return []any{"PFADD", "visitors", text(16)} }},
			{4, func(i int) []any { return []any{"EXPIRE", "page", 10_000 + i} }},
			{4, func(i int) []any { return []any{"SETBIT", "bitmap", i * 7919 % (1 << 20), i % 2} }},
			{8, func(i int) []any {
				return []any{"ZADD", "board", i * 104_729 % 20_000, fmt.Sprint("member", i*7919%20_000)}
			}},
			{8, func(i int) []any {
				return []any{"EVAL", "redis.call('APPEND', 'log', ARGV[1]) return redis.call('SETRANGE', 'bitmap', 9, ARGV[1])", 0, text(20)}
			}},
		} {
			got, name := cost(row.command), row.command(0)[0]
			t.Logf("%s: %.0f bytes, %.1f times a SET", name, got, got/set)
			if got > row.most*set {
				t.Errorf("%s costs more than %v times a SET", name, row.most)
			}
		}
	})
}

// A routine repair does not copy a long value merely because a change to it is in flight.
func TestBytesOfRepairsBesideSmallChanges(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Run(t, "three servers", func(t *testing.T) {
		const size = 64 << 10
		hosts := distantHosts()
		memnet.Connect(memnet.Link{Delay: netcost.RoundTrip / 2}, hosts...)
		r := startRingOn(t, nil)
		c := r.dial(r.shard)
		bitmap := make([]byte, size)
		rand.Read(bitmap) // never fails
		c.must("SET", "bitmap", string(bitmap))
		c.must("SETRANGE", "bitmap", 9, "first")
		time.Sleep(time.Second)
		began := time.Now()
		for i := 0; time.Since(began) < DefaultConfig().RepairEvery*3/2; i++ {
			before := memnet.Between(hosts...)
			c.must("SETRANGE", "bitmap", 9, i)
			if sent := memnet.Between(hosts...) - before; sent > size/2 {
				t.Fatalf("after %v, the servers sent %d bytes during one SETRANGE", time.Since(began), sent)
			}
		}
	})
}
