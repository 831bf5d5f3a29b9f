package redis

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/internal/redis/stream"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
)

// The comparison with a real Redis is in tools/doors. These tests cover what it cannot see: clocks, pages and costs.

func TestStreamIDsIncreaseWhenTheClockDoesNot(t *testing.T) {
	stored := node.Result{}
	for _, step := range []struct {
		now  int64
		want string
	}{{1000, "1000-0"}, {1000, "1000-1"}, {400, "1000-2"}, {1001, "1001-0"}} {
		v, w := NewValue(Backing{Sizes: collection.SizesFor(1 << 20)}, &stored, step.now), new(Reply)
		do, _ := streamAdd(bytes.Fields([]byte("k MAXLEN 0 * f v")))
		if do(v, w); !strings.Contains(string(w.Out), step.want) {
			t.Errorf("at %d: got %q, want %s", step.now, w.Out, step.want)
		}
		op, _ := v.Write()
		stored = node.Result{Found: true, Form: op.Form, Value: op.Value}
	}
}

func TestApproximateTrimming(t *testing.T) {
	d := newDB(t)
	for range 1000 {
		d.say("xadd k maxlen ~ 555 * f v")
	}
	d.steps([][2]string{
		{"xlen k", ":600"},
		{"xtrim k maxlen ~ 0 limit 99", ":0"},
		{"xtrim k maxlen ~ 0 limit 250", ":200"},
		{"xtrim k maxlen 370", ":30"},
		{"xdel k 0-700", ":1"},
		{"xtrim k minid ~ 0-750", ":69"},
		{"xtrim k maxlen ~ 0", ":300"},
		{"exists k", ":1"},
	}...)
}

// A stream in tiny pages must behave like one in a single value, also when sweeps run and pages are reused.
func TestPagedStream(t *testing.T) {
	paged, whole, r := newBatches(), newDB(t), rand.New(rand.NewPCG(3, 4))
	paged.t, paged.sizes = t, collection.Sizes{Small: 100, Page: 160, Most: 8 << 10, Read: 1 << 20, Runtime: paged}
	whole.sizes.Small = whole.sizes.Most
	added := 0
	id := func() int { return added - r.IntN(60) }
	commands := []func() string{
		func() string {
			added++
			return fmt.Sprintf("xadd k maxlen ~ 50 %d f %s", added, strings.Repeat("v", 1+r.IntN(300)))
		},
		func() string { return fmt.Sprintf("xreadgroup group g c%d count %d streams k >", r.IntN(3), r.IntN(9)) },
		func() string { return fmt.Sprintf("xreadgroup group g c%d streams k %d", r.IntN(3), id()) },
		func() string { return fmt.Sprintf("xack k g %d %d", id(), id()) },
		func() string { return fmt.Sprintf("xdel k %d", id()) },
		func() string { return fmt.Sprintf("xclaim k g c%d 0 %d %d force", r.IntN(3), id(), id()) },
		func() string { return fmt.Sprintf("xautoclaim k g c%d 0 %d count 3", r.IntN(3), id()) },
		func() string { return fmt.Sprintf("xgroup delconsumer k g c%d", r.IntN(30)) },
		func() string { return fmt.Sprintf("xsetid k %d", id()) },
		func() string { return fmt.Sprintf("xgroup setid k g %d", id()) },
		func() string { return "xpending k g" },
		func() string { return "xinfo stream k full" },
	}
	for i := range 2000 {
		line := commands[max(r.IntN(len(commands)+6)-6, 0)]()
		if i%500 == 0 {
			line = "xgroup destroy k g"
		} else if i%500 == 1 {
			line = "xgroup create k g 0 mkstream"
		}
		if got, want := paged.say(line), whole.say(line); got != want {
			t.Fatalf("command %d, %.40s: got %s, want %s", i, line, got, want)
		}
		if i%20 == 0 {
			paged.sweep()
		}
	}
	all, err := collection.Whole(paged.ring, []byte("k"), paged.records["k"])
	if err != nil || !bytes.Equal(all.Value, whole.records["k"].Value) {
		t.Errorf("the contents differ: %v", err)
	}
	paged.sweep()
	if err := collection.Free([]byte("k"), paged.records["k"].Value, paged.ring); err != nil || len(paged.records) != 1 {
		t.Errorf("%d pages are left after freeing the stream: %v", len(paged.records)-1, err)
	}
}

func (d *db) sweep() {
	sets := make(collection.PageSets)
	for key := range d.records {
		sets.Add([]byte(key))
	}
	for _, set := range sets {
		found, err := collection.Sweep{Ring: d.ring, Peek: d.ring, Abandoned: func(node.Version) bool { return true }}.Examine(*set)
		if err != nil {
			d.t.Fatal(err)
		}
		d.ring(append(found.Shrinks, found.Deletes...))
	}
}

func repeat(line string) func() []string {
	words := strings.Fields(line)
	return func() []string { return words }
}

// longStream returns the number of entries for the tests of costs.
func longStream() int {
	if testtier.Long() {
		return 1_000_000
	}
	return testtier.Pick(25_000, 200_000)
}

func TestCostOfStreamAdd(t *testing.T) {
	testtier.FullOnly(t)
	const commands = 2000
	payload := strings.Repeat("x", 50)
	list, log := newBatches(), newBatches()
	push, add := repeat("lpush k "+payload), repeat("xadd k * f "+payload)
	list.run(t, longStream(), 1000, push)
	log.run(t, longStream(), 1000, add)
	for _, size := range []int{1, 20} {
		list.run(t, commands, size, push)
		log.run(t, commands, size, add)
		t.Logf("batches of %d: XADD writes %.3f records and %d bytes, LPUSH %.3f and %d",
			size, float64(log.writes)/commands, log.bytes/commands, float64(list.writes)/commands, list.bytes/commands)
		if log.writes > 2*list.writes || log.bytes > 2*list.bytes { // an entry also has an ID and a field name
			t.Error("XADD writes over twice as much as LPUSH")
		}
	}
}

// A capped stream with a consumer group stops creating keys, so it leaves no tombstones.
func TestCappedStreamKeepsItsKeys(t *testing.T) {
	for _, size := range testtier.Pick([]int{5000}, []int{50, 5000}) {
		b, n := newBatches(), 0
		b.run(t, 1, 1, repeat("xgroup create k g 0 mkstream"))
		entries := min(1000, 200_000/size)
		add := repeat(fmt.Sprintf("xadd k maxlen ~ %d * f %s", entries, strings.Repeat("x", size)))
		next := func() []string {
			if n++; n%3 == 1 {
				return add()
			} else if n%3 == 2 {
				return strings.Fields("xreadgroup group g c streams k >")
			}
			return []string{"xack", "k", "g", fmt.Sprint("0-", n/3-entries/2)}
		}
		b.run(t, 3*6*entries, 15, next)
		keys, deletes := len(b.records), b.deletes
		b.run(t, 3*6*entries, 15, next)
		stored := 0
		for _, r := range b.records {
			stored += len(r.Value)
		}
		t.Logf("entries of %d bytes: %d keys, then %d with %d bytes", size, keys, len(b.records), stored)
		if b.deletes > deletes || len(b.records) > keys+keys/10 || stored > entries*(size+100)*2 {
			t.Errorf("the stream is not steady; it has deleted %d pages", b.deletes-deletes)
		}
	}
}

func TestLongPendingList(t *testing.T) {
	b, n := newBatches(), longStream()
	b.t, b.sizes.Read = t, 16*n // far less than the pending list
	b.run(t, 1, 1, repeat("xgroup create k g 0 mkstream"))
	b.run(t, n, 1000, repeat("xadd k * f v"))
	b.run(t, n/1000, 1, repeat("xreadgroup group g slow count 1000 streams k >"))
	for _, step := range [][2]string{
		{"xack k g 0-77", ":1"},
		{"xclaim k g fast 0 0-20000 justid", "*1 $7 0-20000"},
		{"xautoclaim k g fast 0 0-10000 count 1 justid", "*3 $7 0-10001 *1 $7 0-10000 *0"},
		{"xpending k g (0-10000 + 5 fast", "*1 *4 $7 0-20000 $4 fast :0 :1"},
	} {
		b.pageReads = 0
		if b.steps(step); b.pageReads > 20 {
			t.Errorf("%s read %d pages", step[0], b.pageReads)
		}
	}
	b.full = true
	b.steps([][2]string{
		{"xpending k g idle 1 - + 1", "*0"},
		{"xgroup delconsumer k g slow", fmt.Sprint(":", n-3)},
		{"xpending k g", "*4 :2 $7 0-10000 $7 0-20000 *1 *2 $4 fast $1 2"},
		{"xack k g 0-10000", ":1"},
		{"xdel k 0-5", ":1"},
		{"xtrim k maxlen 1", fmt.Sprint(":", n-2)},
		{"xgroup destroy k g", ":1"},
	}...)
}

// A failed page read must fail the command, whichever read it is.
func TestStreamReadErrors(t *testing.T) {
	base := newBatches()
	base.t, base.sizes.Small, base.sizes.Page = t, 100, 160
	base.run(t, 1, 1, repeat("xgroup create k g 0 mkstream"))
	base.run(t, 250, 50, repeat("xadd k * f v"))
	base.run(t, 1, 1, repeat("xreadgroup group g c count 30 streams k >"))
	for _, line := range []string{
		"xadd k minid 0-150 * f v", "xtrim k maxlen ~ 10", "xdel k 0-1 0-120", "xsetid k 5", "xrevrange k 0-200 0-190", "xack k g 0-1 0-20",
		"xreadgroup group g c count 9 streams k k > 0", "xautoclaim k g d 0 0 count 9", "xpending k g", "xpending k g idle 1 - + 9 c",
		"xgroup delconsumer k g c", "xgroup destroy k g", "xinfo stream k full", "xinfo groups k",
	} {
		for n := 1; ; n++ {
			d := newDB(t)
			d.records, d.sizes, d.clock, d.failRead = maps.Clone(base.records), base.sizes, base.clock, n
			reply, err := d.run(strings.Fields(line)...)
			if d.pageReads < n {
				break
			} else if err == nil {
				t.Errorf("%s: read %d failed, but the reply is %.60s", line, n, reply)
			}
		}
	}
}

// Reading in pieces keeps every entry that is not acknowledged either pending or undelivered.
func TestStreamInPieces(t *testing.T) {
	b := newBatches()
	b.t, b.sizes.Small, b.sizes.Page = t, 100, 160
	b.run(t, 1, 1, repeat("xgroup create k g 0 mkstream"))
	b.run(t, 200, 50, repeat("xadd k * f v"))
	b.run(t, 1, 1, repeat("xreadgroup group g c count 50 streams k >"))
	var pieces stream.Pieces
	for i := 0; ; i++ {
		c, _ := collection.Open(node.Stream, []byte("k"), b.records["k"].Value, b.ring, b.sizes)
		if pieces.Read(c, 20) {
			break
		}
		b.say("xadd k * f v")
		b.say(fmt.Sprintf("xreadgroup group g late%d count 1 streams k >", i))
		b.say(fmt.Sprint("xdel k 0-", 100+i))
	}
	value, err := pieces.Value()
	s, ok := stream.Decode(value)
	if err != nil || !ok {
		t.Fatal(err)
	}
	g := s.Groups[0]
	if g.LastDelivered.Seq != 50 || len(g.Pending) <= 50 || g.Pending[49].ID.Seq != 50 || s.Entries[len(s.Entries)-1].ID != s.Last || s.Last.Seq <= 200 {
		t.Errorf("got position %v, %d pending entries, and last ID %v", g.LastDelivered, len(g.Pending), s.Last)
	}
}

// Most commands on a capped stream remove no node. They need only the record of the oldest node.
func TestCostOfCapThatRemovesNothing(t *testing.T) {
	b := newBatches()
	b.sizes.Small, b.sizes.Page = 256, 256
	b.run(t, 5000, 500, repeat("xadd k * f v"))
	reads := func(command string) int {
		before := b.pageReads
		b.run(t, 1, 1, repeat(command))
		return b.pageReads - before
	}
	path := reads("xinfo groups k") // the pages from the root to the first leaf
	for _, command := range []string{"xtrim k maxlen ~ 4950", "xtrim k minid ~ 0-50"} {
		if got := reads(command); got > path {
			t.Errorf("%s read %d pages, want at most %d", command, got, path)
		}
	}
}

func TestReplicatedTrims(t *testing.T) {
	newDB(t).steps([][2]string{
		{"xadd k 1 f v", "$3 1-0"},
		{"xadd k 2 f v", "$3 2-0"},
		{"xadd k maxlen = 1 limit 1 3 f v", "$3 3-0"},
		{"xlen k", ":1"},
		{"xtrim k maxlen 0 limit 1", "-ERR syntax error, LIMIT cannot be used without the special ~ option"},
		{"xtrim k minid = 4-0 limit 1", ":1"},
	}...)
}
