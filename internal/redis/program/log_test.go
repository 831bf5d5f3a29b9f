package program

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/dataformat/redo"
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
)

func always() bool { return true }

func (o *owner) hasLog(key string) bool { return redo.HasLog(o.records[key].Value) }

// checkpoint runs and commits a checkpoint, and returns its writes.
func (o *owner) checkpoint(key string) []node.Op {
	o.t.Helper()
	b, err := o.Run(o, [][]byte{redo.Checkpoint([]byte(key))})
	if err != nil || len(b.Replies) != 1 || b.Replies[0].Wrote || len(b.Replies[0].Value) > 0 {
		o.t.Fatalf("checkpoint: %+v, %v", b.Replies, err)
	}
	o.commit(b)
	return b.Writes
}

// items returns the elements of a collection as a reader without the cache sees them. Those of a hash or a set are
// sorted, because their order depends on the size of the collection.
func (o *owner) items(key string) []string {
	o.t.Helper()
	r, err := collection.Whole(o.Pages, []byte(key), o.records[key])
	if err != nil {
		o.t.Fatalf("read %s: %v", key, err)
	}
	items, _ := collection.Parse(r.Value)
	width := 1
	if r.Form == node.Hash || r.Form == node.SortedSet {
		width = 2
	}
	var elements []string
	for element := range slices.Chunk(items, width) {
		elements = append(elements, string(bytes.Join(element, []byte("="))))
	}
	if r.Form == node.Hash || r.Form == node.Set {
		slices.Sort(elements)
	}
	return elements
}

// sweep deletes the pages that a sweep finds obsolete, and returns how many pages remain.
func (o *owner) sweep() (left int) {
	sets := make(collection.PageSets)
	for key := range o.records {
		sets.Add([]byte(key))
	}
	for _, set := range sets {
		f, err := collection.Sweep{Ring: o.Pages, Peek: o.Pages, Abandoned: func(node.Version) bool { return true }}.Examine(*set)
		if err != nil {
			o.t.Fatal(err)
		}
		o.Pages(append(f.Shrinks, f.Deletes...))
		left += len(set.IDs) - len(f.Deletes)
	}
	return left
}

// fill creates a large list, and writes to it until it has a log.
func (o *owner) fill(key string, elements int) {
	o.t.Helper()
	o.batch(lines("rpush " + key + strings.Repeat(" "+strings.Repeat("e", 100), elements)))
	for range 3 {
		o.batch(lines("rpush " + key + " x"))
	}
	if !o.hasLog(key) {
		o.t.Fatal("a busy list has no log")
	}
}

// randomCommand returns a command on the collection of a type, which is also its key, and rarely on a second key.
func randomCommand(r *rand.Rand, kind string) string {
	key, name := "{t}"+kind, func() string { return fmt.Sprintf("member-%04d", r.IntN(400)) }
	n := r.IntN(40)
	if r.IntN(60) == 0 {
		return []string{
			"rename " + key + " {t}moved", "rename {t}moved " + key, "copy " + key + " {t}moved replace",
			"expire " + key + " 1000", "persist " + key, "del {t}moved",
		}[r.IntN(6)]
	}
	choices := map[string][]string{
		"list": {
			"lpush K " + name(), "rpush K " + name() + " " + name() + " " + name(), "lpop K", "rpop K", "lmove K K left right",
			fmt.Sprintf("lset K %d %s", r.IntN(200), name()), fmt.Sprintf("lrange K %d %d", n, n+3), "lpos K " + name(),
			[]string{"lrem K 1 " + name(), "ltrim K 3 -2", "linsert K before " + name() + " new", "llen K"}[min(n/3, 3)],
		},
		"hash": {"hset K " + name() + " 1 " + name() + " 2", "hincrby K " + name() + " 3", "hdel K " + name(), "hget K " + name()},
		"set":  {"sadd K " + name() + " " + name(), "srem K " + name(), "sismember K " + name(), "scard K"},
		"zset": {
			fmt.Sprintf("zadd K %d %s 7 %s", n, name(), name()), "zincrby K 1.5 " + name(), "zincrby K -2 " + name(),
			"zrem K " + name(), "zrank K " + name(), "zrange K 0 3 withscores",
			[]string{"zremrangebyrank K 5 9", "zpopmin K", "zpopmax K 2", "zcard K"}[min(n/4, 3)],
		},
	}[kind]
	return strings.ReplaceAll(choices[r.IntN(len(choices))], "K", key)
}

// TestLogsAgainstModel runs the same commands on an owner with small pages and logs, and on a model that holds each
// collection in one value.
func TestLogsAgainstModel(t *testing.T) {
	for seed, kind := range []string{"list", "hash", "set", "zset"} {
		t.Run(kind, func(t *testing.T) {
			r, key, logs := rand.New(rand.NewPCG(uint64(seed), 1)), "{t}"+kind, true
			o, model := newOwner(t, Config{Logs: func() bool { return logs }}), newOwner(t, Config{})
			o.sizes, model.sizes = collection.Sizes{Small: 256, Page: 128, Most: 4 << 10, Read: 1 << 20}, collection.SizesFor(1<<20)
			logged, checkpoints := 0, 0
			for round := range testtier.Pick(200, 600) {
				var programs []Program
				for range 1 + r.IntN(6) {
					programs = append(programs, lines(randomCommand(r, kind)))
				}
				if r.IntN(30) == 0 { // this program fails after it has changed the collection
					failing := lines(randomCommand(r, kind), randomCommand(r, kind), "get {other}key")
					programs = slices.Insert(programs, r.IntN(len(programs)), failing)
				}
				had := o.hasLog(key)
				b, err := o.Run(o, encodeAll(programs))
				if err != nil {
					t.Fatalf("round %d: %v", round, err)
				}
				if b.Done == nil {
					b.Done = func(error) {}
				}
				fault := r.IntN(100)
				switch fault {
				case 0, 1:
					b.Done(node.ErrConsistency)
					continue
				case 2:
					b.Done(node.ErrUnknown)
					continue
				case 3:
					done := b.Done
					b.Done = func(error) { done(node.ErrUnknown) }
				}
				o.commit(b)
				for i, reply := range b.Replies {
					model.expect(show(reply.Value), programs[i])
				}
				if o.hasLog(key) {
					logged++
				} else if had {
					checkpoints++
				}
				switch fault {
				case 4, 5: // another owner takes over, and the old cache may return later
					stale := o.Runner
					o.Runner = NewRunner(o.cfg)
					if p := lines(randomCommand(r, kind)); fault == 5 {
						model.expect(show(o.batch(p)[0].Value), p)
						o.Runner = stale
					}
				case 6:
					o.checkpoint(key)
				case 7, 8:
					o.sweep()
				}
				logs = fault != 9
				if fault < 20 {
					compareWithModel(t, o, model, key, "{t}moved")
				}
				if t.Failed() {
					t.Fatalf("round %d differs", round)
				}
			}
			if logged < 50 || checkpoints < 5 {
				t.Errorf("only %d heads had a log, and there were %d checkpoints", logged, checkpoints)
			}
			o.batch(lines("del " + key + " {t}moved"))
			if left := o.sweep(); left > 0 {
				t.Errorf("%d pages remain", left)
			}
		})
	}
}

func compareWithModel(t *testing.T, o, model *owner, keys ...string) {
	t.Helper()
	for _, key := range keys {
		r, want := o.records[key], model.items(key)
		if got := o.items(key); !slices.Equal(got, want) || r.Expires != model.records[key].Expires {
			t.Errorf("%s has %d elements and expires at %d; want %d and %d", key, len(got), r.Expires, len(want), model.records[key].Expires)
		}
		if count, large := collection.Count(r.Form, r.Value); large && count != len(want) {
			t.Errorf("the head of %s counts %d elements, want %d", key, count, len(want))
		}
		if err := collection.Verify(o.Pages, []byte(key), r); err != nil {
			t.Errorf("verify %s: %v", key, err)
		}
	}
}

func TestBusyCollectionUsesNoPages(t *testing.T) {
	o := newOwner(t, Config{Logs: always})
	o.fill("q", 300)
	o.expect("$1 x", lines("rpop q"))
	o.onPages = func(op node.Op) error {
		t.Errorf("%v of a page", op.Kind)
		return nil
	}
	o.expect(":303 | $1 y", lines("rpush q y"), lines("lindex q -1"))
	o.expect("$1 y", lines("rpop q"))
}

func TestRareWritesGetNoLog(t *testing.T) {
	o := newOwner(t, Config{Logs: always})
	o.fill("q", 300)
	for range 5 {
		o.now = o.now.Add(time.Second)
		if o.batch(lines("rpush q x")); o.hasLog("q") {
			t.Fatal("a list that is written once per second has a log")
		}
	}
}

func TestCheckpoint(t *testing.T) {
	o := newOwner(t, Config{Logs: always})
	o.fill("q", 300)
	o.batch(lines("expire q 60"))
	r := o.records["q"]
	r.Flags = 7
	o.records["q"] = r
	want := o.items("q")
	writes := o.checkpoint("q")
	if len(writes) != 1 || !writes[0].Shrinks || writes[0].Flags != 7 || writes[0].Expiring() || o.hasLog("q") {
		t.Fatalf("the checkpoint has written %+v", writes)
	}
	if !slices.Equal(o.items("q"), want) {
		t.Error("the checkpoint has changed the elements")
	}
	o.batch(steps(Step{Args: [][]byte{[]byte("set"), []byte("s"), r.Value}})) // a string that looks like a head
	for _, key := range []string{"q", "s", "missing"} {
		if writes := o.checkpoint(key); len(writes) > 0 {
			t.Errorf("%s has no log, but was written", key)
		}
	}
}

func TestPopsFreeSpaceInFullStore(t *testing.T) {
	o := newOwner(t, Config{Logs: always})
	o.fill("q", 1000)
	o.onPages = func(op node.Op) error {
		if op.Kind == node.OpPut && !op.Shrinks {
			return node.ErrStoreFull
		}
		return nil
	}
	before := len(o.records)
	for range 500 {
		b, err := o.Run(o, encodeAll([]Program{lines("lpop q")}))
		if err != nil || len(b.Writes) != 1 || !b.Writes[0].Shrinks {
			t.Fatalf("a pop writes %+v: %v", b.Writes, err)
		}
		o.commit(b)
	}
	if len(o.records) > before*6/10 {
		t.Errorf("%d of %d records remain after half of the elements were popped", len(o.records), before)
	}
}

func TestCorruptLog(t *testing.T) {
	o := newOwner(t, Config{Logs: always})
	o.fill("q", 300)
	o.batch(lines("lset q 5 y", "lpop q"))
	r, detected := o.records["q"], 0
	intact := r.Value
	for at := 1 + node.PagedID + len(redo.LogMarker); at < 40; at++ {
		r.Value = slices.Clone(intact)
		r.Value[at] ^= 0x7f
		if err := collection.Verify(o.Pages, []byte("q"), r); errors.Is(err, node.ErrCorrupt) {
			detected++
		}
	}
	if detected < 15 {
		t.Errorf("only %d changed bytes were detected", detected)
	}
}
