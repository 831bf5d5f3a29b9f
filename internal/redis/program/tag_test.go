package program

import (
	"bytes"
	"crypto/sha1"
	"encoding/hex"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// owner is a runner and a store in memory, with a clock that moves only when a test says so.
type owner struct {
	*Runner
	t       testing.TB
	sizes   collection.Sizes
	records map[string]node.Result
	version uint64
	random  *rand.Rand

	now      time.Time
	tick     time.Duration // passes with each call of Now
	readTime time.Duration // passes with each call of Get

	gets    int
	onGet   func(key []byte) error
	onPages func(op node.Op) error
}

// newOwner returns an owner that frees pages at once. Values are limited to 16 KiB, so that tests reach pages quickly.
func newOwner(t testing.TB, cfg Config) *owner {
	o := &owner{
		t: t, sizes: collection.SizesFor(16 << 10), records: make(map[string]node.Result),
		random: rand.New(rand.NewPCG(1, 2)), now: time.Unix(1_800_000_000, 123_456_000),
	}
	cfg.Sizes = &o.sizes
	cfg.Cleanup = func(c *collection.Cleanup) { c.Run(o.Pages) }
	if cfg.Free == nil {
		cfg.Free = func(key, replaced []byte) {
			if err := collection.Free(key, replaced, o.Pages); err != nil {
				t.Errorf("free the pages of %s: %v", key, err)
			}
		}
	}
	o.Runner = NewRunner(cfg)
	return o
}

func (o *owner) Uint64() uint64 { return o.random.Uint64() }

func (o *owner) Now() time.Time {
	o.now = o.now.Add(o.tick)
	return o.now
}

func (o *owner) Get(key []byte) (node.Result, error) {
	o.gets, o.now = o.gets+1, o.now.Add(o.readTime)
	if o.onGet != nil {
		if err := o.onGet(key); err != nil {
			return node.Result{}, err
		}
	}
	if string(ring.Tag(key)) == "other" {
		return node.Result{}, node.ErrApart
	}
	return o.records[string(key)], nil
}

func (o *owner) Pages(ops []node.Op) []node.Answer {
	answers := make([]node.Answer, len(ops))
	for i, op := range ops {
		if o.onPages != nil {
			answers[i].Err = o.onPages(op)
		}
		if answers[i].Err == nil {
			answers[i].Result, answers[i].Err = o.do(op)
		}
	}
	return answers
}

func (o *owner) do(op node.Op) (node.Result, error) {
	r := o.records[string(op.Key)]
	switch {
	case op.Kind == node.OpGet:
		return r, nil
	case op.If == node.IfAbsent && r.Found, op.If == node.IfPresent && !r.Found, op.If == node.IfVersion && r.Version != op.Version:
		return r, node.ErrCondition
	case op.Kind == node.OpDelete:
		delete(o.records, string(op.Key))
		return r, nil
	case op.Kind == node.OpPut:
		r.Found, r.Value, r.Size, r.Form, r.Manifest = true, op.Value, len(op.Value), op.Form, false
	}
	if op.TTL == node.Forever {
		r.Left, r.Expires = 0, 0
	} else if op.TTL > 0 {
		r.Left, r.Expires = op.TTL, o.now.Add(op.TTL).UnixMilli()
	}
	o.version++
	r.Version = node.Version{Time: o.version}
	o.records[string(op.Key)] = r
	return r, nil
}

func encodeAll(programs []Program) (encoded [][]byte) {
	for _, p := range programs {
		encoded = append(encoded, p.Encode())
	}
	return encoded
}

func (o *owner) commit(b node.Batch) {
	for _, op := range b.Writes {
		if _, err := o.do(op); err != nil {
			o.t.Fatal(err)
		}
	}
	if b.Done != nil {
		b.Done(nil)
	}
}

// batch runs one batch, commits it, and returns its replies.
func (o *owner) batch(programs ...Program) []node.Reply {
	o.t.Helper()
	b, err := o.Run(o, encodeAll(programs))
	if err != nil {
		o.t.Fatal(err)
	}
	o.commit(b)
	return b.Replies
}

// expect runs one batch, and compares its results, as show prints them and separated by " | ", with want.
func (o *owner) expect(want string, programs ...Program) {
	o.t.Helper()
	var got []string
	for _, r := range o.batch(programs...) {
		got = append(got, show(r.Value))
	}
	if got := strings.Join(got, " | "); got != want {
		o.t.Errorf("got  %.300s\nwant %s", got, want)
	}
}

// show prints the replies in a result with spaces for line breaks, or "failed: " and the error.
func show(result []byte) string {
	r, err := DecodeResult(result)
	if err != nil {
		return "failed: " + err.Error()
	}
	return strings.TrimSpace(strings.ReplaceAll(string(bytes.Join(r.Replies, nil)), "\r\n", " "))
}

func words(s string) [][]byte { return bytes.Fields([]byte(s)) }

func command(line string) Step { return Step{Args: words(line)} }

func eval(source, keys, args string) Step {
	sum := sha1.Sum([]byte(source))
	return Step{Kind: Script, Name: hex.EncodeToString(sum[:]), Source: []byte(source), Keys: words(keys), Args: words(args)}
}

func steps(all ...Step) Program { return Program{Steps: all} }

// lines returns a program with one command for each argument.
func lines(all ...string) (p Program) {
	for _, line := range all {
		p.Steps = append(p.Steps, command(line))
	}
	return p
}
