package memcache_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/doortest"
	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
)

// Each client has its own frontend, as if it used another server.
func TestBusyCounterNeedsNoRetries(t *testing.T) {
	const clients, roundTrip = 200, 5 * time.Millisecond
	for _, c := range []struct {
		setup, command string
		want           func(i int) int // the results, in any order
	}{
		{"set k 0 0 1\r\n0\r\n", "incr k 1\r\n", func(i int) int { return i + 1 }},
		{"set k 0 0 3\r\n150\r\n", "decr k 1\r\n", func(i int) int { return max(149-i, 0) }},
		{"", "ma k N60 J7 v\r\n", func(i int) int { return 7 + i }},
	} {
		raced.Bubble(t, func(t *testing.T) {
			p := doortest.New(t)
			clientOf(t, p).send(c.setup)
			distant := hookedWrites{p, func(ctx context.Context, op node.Op) (node.Result, error) {
				time.Sleep(roundTrip)
				return p.Do(ctx, op)
			}}
			got, want, began := make([]int, clients), make([]int, clients), time.Now()
			var all sync.WaitGroup
			for i := range clients {
				client := clientOf(t, distant)
				want[i] = c.want(i)
				all.Go(func() {
					reply := strings.Fields(client.send(c.command))
					if _, err := fmt.Sscan(reply[len(reply)-1], &got[i]); err != nil {
						t.Errorf("%q: got %q", c.command, reply)
					}
				})
			}
			all.Wait()
			slices.Sort(got)
			slices.Sort(want)
			if took := time.Since(began); !slices.Equal(got, want) || took > 3*roundTrip {
				t.Errorf("%q: got %v after %v, want %v after at most three round trips", c.command, got, took, want)
			}
		})
	}
}

// olderOwner returns a ring that rejects unsigned increments, so that every counter is read and then written.
func olderOwner(r door.Ring) door.Ring {
	return hookedWrites{r, func(ctx context.Context, op node.Op) (node.Result, error) {
		if op.Unsigned {
			return node.Result{}, node.ErrInvalid
		}
		return r.Do(ctx, op)
	}}
}

func TestCountersAgreeWithOlderOwners(t *testing.T) {
	numbers := []string{"0", "1", "5", "007", "+5", "9223372036854775807", "9223372036854775808", "18446744073709551615"}
	values := append([]string{"", "-0", "-5", " 5", "5 x", "x", "18446744073709551616"}, numbers...)
	raced.Bubble(t, func(t *testing.T) {
		current, older := clientOf(t, doortest.New(t)), clientOf(t, olderOwner(doortest.New(t)))
		r := rand.New(rand.NewPCG(1, 1))
		pick := func(choices ...string) string { return choices[r.IntN(len(choices))] }
		for range 1000 {
			value, by := pick(values...), pick(numbers...)
			setup := pick(fmt.Sprintf("set k 9 %s %d\r\n%s\r\n", pick("0", "50"), len(value), value), "delete k\r\n", "md k I\r\n", "")
			meta := "ma k v D" + by + pick("", " MD") + pick("", " T0", " T70", " T-1") + pick("", " N0", " N90 J"+pick(numbers...), " N-1")
			commands := setup + pick("incr k "+by, "decr k "+by, meta) + "\r\nmg k v f t\r\n"
			if got, want := current.send(commands), older.send(commands); got != want {
				t.Fatalf("%q: got %q, want %q", commands, got, want)
			}
		}
	})
}

func TestCounterMissesNeedNoSpace(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		p := doortest.New(t)
		clientOf(t, p).send("set text 0 0 1\r\nx\r\nset n 0 0 1\r\n1\r\n")
		full := hookedWrites{p, func(context.Context, node.Op) (node.Result, error) { return node.Result{}, node.ErrStoreFull }}
		const want = "NOT_FOUND\r\nNF\r\nCLIENT_ERROR cannot increment or decrement non-numeric value\r\n" +
			"SERVER_ERROR out of memory storing object\r\n"
		if got := clientOf(t, full).send("incr k 1\r\nma k\r\ndecr text 1\r\nincr n 1\r\n"); got != want {
			t.Errorf("got %q", got)
		}
	})
}
