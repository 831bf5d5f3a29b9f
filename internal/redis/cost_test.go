package redis

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"runtime"
	"strings"
	"testing"
	"time"
	"weak"

	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
)

// batches runs commands on one key as its owner does, several for each write, and counts what they write.
type batches struct {
	*db
	random        *rand.Rand
	writes, bytes int
	deletes       int // since the start
}

func newBatches() *batches { return &batches{db: newDB(nil), random: rand.New(rand.NewPCG(1, 2))} }

// Now and Uint64 implement collection.Runtime.
func (b *batches) Now() time.Time { return time.Unix(0, 0) }
func (b *batches) Uint64() uint64 { return b.random.Uint64() }

func (b *batches) counting(ops []node.Op) []node.Answer {
	for i := range ops {
		if !ops[i].Reads() {
			b.writes, b.bytes = b.writes+1, b.bytes+len(ops[i].Value)
		}
		if ops[i].Kind == node.OpDelete {
			b.deletes++
		}
	}
	return b.ring(ops)
}

func applyWords(t testing.TB, v *Value, words ...string) {
	var args [][]byte
	for _, word := range words {
		args = append(args, []byte(word))
	}
	if err := execute(args, func(...[]byte) []*Value { return []*Value{v} }, new(Reply)); err != nil {
		t.Fatal(err)
	}
}

// run executes n commands in batches of at most size. It resets the counters first.
func (b *batches) run(t testing.TB, n, size int, next func() []string) {
	b.writes, b.bytes, b.sizes.Runtime = 0, 0, b
	for n > 0 {
		v := NewValue(Backing{Key: []byte("k"), Ring: b.counting, Sizes: b.sizes}, new(b.records["k"]), 0)
		for i := 0; i < size && n > 0 && !v.Crowded(); i, n = i+1, n-1 {
			applyWords(t, v, next()...)
		}
		op, err := v.Write()
		if err != nil {
			t.Fatal(err)
		}
		if op != nil {
			op.Key = []byte("k")
			b.counting([]node.Op{*op})
		}
		if cleanup := v.Commit(b.counting); cleanup != nil {
			cleanup.Run(b.counting)
		}
	}
}

// fill adds members to a sorted set.
func (b *batches) fill(t testing.TB, members int) {
	i := -1
	b.run(t, members, 500, func() []string {
		i++
		return []string{"zadd", "k", fmt.Sprint(b.random.IntN(10)), fmt.Sprint("player:", i)}
	})
}

// increments returns commands that change the scores of random members.
func (b *batches) increments(members int) func() []string {
	return func() []string { return []string{"zincrby", "k", "1", fmt.Sprint("player:", b.random.IntN(members))} }
}

// A sorted set has large pages while it only grows, and small ones once its scores change.
func TestCostOfChangingScores(t *testing.T) {
	testtier.FullOnly(t)
	const members, commands = 10_000, 1000
	b := newBatches()
	if b.fill(t, members); len(b.records) > members/60 {
		t.Errorf("%d members have %d pages", members, len(b.records))
	}
	b.run(t, commands, 20, b.increments(members))
	if b.run(t, commands, 20, b.increments(members)); b.bytes > 6000*commands || b.writes > 3*commands {
		t.Errorf("%d commands wrote %d records with %d bytes", commands, b.writes, b.bytes)
	}
}

// A batch that ends when the value is crowded fits in the head, so no page moves to a new key. Its size is predictable.
func TestCrowdedValueFitsInTheHead(t *testing.T) {
	testtier.FullOnly(t)
	b := newBatches()
	b.sizes.Most = 256 << 10
	b.fill(t, 10_000)
	v := NewValue(Backing{Key: []byte("k"), Ring: b.counting, Sizes: b.sizes}, new(b.records["k"]), 0)
	for i := 0; !v.Crowded(); i++ {
		if i == 1000 {
			t.Fatal("the value is never crowded")
		}
		applyWords(t, v, "zrem", "k", fmt.Sprint("player:", i))
	}
	estimate := v.WriteSize()
	if op, err := v.Write(); err != nil || len(op.Value) > estimate || len(op.Value) < estimate/2 {
		t.Errorf("estimated %d bytes, but got %d, %v", estimate, len(op.Value), err)
	}
}

// The same Runtime gives the same records, whatever the order of Go's maps.
func TestPagesAreReproducible(t *testing.T) {
	run := func() map[string]node.Result {
		b := newBatches()
		b.sizes.Small, b.sizes.Page = 200, 128
		b.run(t, 600, 20, func() []string {
			if b.random.IntN(4) == 0 {
				return []string{"spop", "k", "3"}
			}
			return []string{"sadd", "k", fmt.Sprint(b.random.Int()), fmt.Sprint(b.random.Int())}
		})
		return b.records
	}
	if !reflect.DeepEqual(run(), run()) {
		t.Error("two runs stored different records")
	}
}

func BenchmarkChangingScores(b *testing.B) {
	const members = 20_000
	for _, size := range []int{1, 20} {
		b.Run(fmt.Sprint("batch=", size), func(b *testing.B) {
			s := newBatches()
			s.fill(b, members)
			s.run(b, members/4, 20, s.increments(members))
			b.ReportAllocs()
			b.ResetTimer()
			s.run(b, b.N, size, s.increments(members))
			b.ReportMetric(float64(s.writes)/float64(b.N), "records/op")
			b.ReportMetric(float64(s.bytes)/float64(b.N), "written-B/op")
			b.ReportMetric(float64(len(s.records)), "pages")
		})
	}
}

// A cleanup waits for seconds. The Runtime of an update is its batch, which refers to every value that it has used.
func TestCleanupReleasesTheRuntime(t *testing.T) {
	b := newBatches()
	b.run(t, 1000, 1000, repeat("rpush k "+strings.Repeat("x", 100)))
	trim := func() (*collection.Cleanup, weak.Pointer[batches]) {
		batch, sizes := newBatches(), b.sizes
		sizes.Runtime = batch
		v := NewValue(Backing{Key: []byte("k"), Ring: b.ring, Sizes: sizes}, new(b.records["k"]), 0)
		applyWords(t, v, "ltrim", "k", "200", "-1")
		if _, err := v.Write(); err != nil {
			t.Fatal(err)
		}
		return v.Commit(b.ring), weak.Make(batch)
	}
	cleanup, batch := trim()
	if runtime.GC(); cleanup == nil || batch.Value() != nil {
		t.Errorf("got the cleanup %v, want one that does not refer to the batch", cleanup)
	}
	runtime.KeepAlive(cleanup)
}
