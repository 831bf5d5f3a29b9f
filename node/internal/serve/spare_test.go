package serve

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/node/internal/env"
	"github.com/chordkv/chord/node/kv"
)

// pacedOwner is an owner whose peers are named by letters, and respond after fixed times.
type pacedOwner struct {
	*Server
	now     time.Time
	latency map[rune]time.Duration
}

// newPacedOwner returns an idle owner that has measured its peers. The peers a to f are near, with a the fastest, and y
// and z are distant.
func newPacedOwner() *pacedOwner {
	cfg := kv.DefaultConfig()
	o := &pacedOwner{Server: &Server{Env: new(env.Env)}, now: time.Unix(1, 0)}
	o.Config = &cfg
	o.latency = map[rune]time.Duration{'y': 20 * time.Millisecond, 'z': 30 * time.Millisecond}
	for i, peer := range "abcdef" {
		o.latency[peer] = time.Millisecond + time.Duration(i)
	}
	o.send(o.batch("abcdefyz"))
	o.now = o.now.Add(busyFor)
	return o
}

// batch returns a batch with two quorum writes for each word, whose letters are the other replicas of a key range.
func (o *pacedOwner) batch(sets string) *batch {
	b := &batch{server: o.Server, spans: make([]span, len(strings.Fields(sets)))}
	b.addTarget(kv.Member{Addr: "self"})
	for i, set := range strings.Fields(sets) {
		sp := &b.spans[i]
		for range 2 {
			sp.commits = append(sp.commits, &commit{need: (len(set)+1)/2 + 1, tally: tally{asked: len(set) + 1}})
		}
		b.commits = append(b.commits, sp.commits...)
		for _, peer := range set {
			at := slices.IndexFunc(b.targets, func(to *exchange) bool { return to.member.Addr == string(peer) })
			if at < 0 {
				at = len(b.targets)
				b.addTarget(kv.Member{Addr: string(peer)})
			}
			b.targets[at].spans = append(b.targets[at].spans, sp)
		}
	}
	return b
}

// send returns the peers that get a batch at once. Those with a latency respond, and the others are late.
func (o *pacedOwner) send(b *batch) (atOnce string) {
	b.holdSpares(o.now)
	for _, to := range b.targets[1:] {
		if to.held {
			continue
		}
		atOnce += to.member.Addr
		if took := o.latency[rune(to.member.Addr[0])]; took > 0 && to.peer != nil {
			o.pacing.noteResponse(to, false, o.now, o.now.Add(took))
		}
	}
	o.pacing.noteLate(b.targets[1:])
	return atOnce
}

// A message is held only if the owner is busy, and faster replicas alone can commit the whole batch.
func TestWhichReplicaIsSpared(t *testing.T) {
	for _, c := range []struct {
		name, sets string
		change     func(b *batch)
		atOnce     string
	}{
		{"the first is faster", "ab", nil, "a"},
		{"the second is faster", "ba", nil, "a"},
		{"no response yet", "mn", nil, "mn"},
		{"one has not responded yet", "ma", nil, "ma"},
		{"one write", "ab", func(b *batch) { b.commits = b.commits[:1] }, "ab"},
		{"one busy key", "ab", func(b *batch) { b.commits, b.commits[0].busy = b.commits[:1], true }, "a"},
		{"a write at level all", "ab cd", func(b *batch) { b.commits[1].need = 3 }, "abc"},
		{"a write at level one", "ab", func(b *batch) { b.commits[1].need = 1 }, "ab"},
		{"an urgent write", "ab", func(b *batch) { b.commits[1].urgent = true }, "ab"},
		{"a write that skips a suspected replica", "b ab", nil, "b"},
		{"a common replica", "af bf cf", nil, "f"},
		{"two common replicas", "ae be cf df ef", nil, "ef"},
		{"a distant common replica", "az bz", nil, "ab"},
		{"only distant replicas", "zy", nil, "y"},
		{"five replicas", "abef cdef", nil, "ef"},
		{"five replicas, of which three are near", "ayzb cyzd", nil, "abcd"},
	} {
		o := newPacedOwner()
		b := o.batch(c.sets)
		if c.change != nil {
			c.change(b)
		}
		if got := o.send(b); got != c.atOnce {
			t.Errorf("%s: %q get the batch at once, want %q", c.name, got, c.atOnce)
		}
	}
}

// A spared replica gets a batch at once now and then, and the roles follow the replicas' speeds.
func TestSparedReplicaChanges(t *testing.T) {
	o := newPacedOwner()
	want := func(when, atOnce string) {
		t.Helper()
		if got := o.send(o.batch("az")); got != atOnce {
			t.Fatalf("%s: %q get the batch at once, want %q", when, got, atOnce)
		}
	}
	for range maxSpares {
		want("at first", "a")
	}
	want("with many held messages", "az")
	want("after that", "a")
	o.now = o.now.Add(spareAge)
	want("with an old held message", "az")

	o.latency['a'] = 0
	want("when a hangs", "a")
	want("after a was late", "z")
	o.latency['a'] = time.Millisecond
	o.now = o.now.Add(measureEvery)
	want("after a while", "az")
	want("after a has responded", "a")

	o.latency['a'] = time.Second
	want("when a becomes slow", "a")
	want("after a was slow", "z")
}

// Only the successful response to a message that was not held shows a replica's speed.
func TestWhichResponsesAreMeasured(t *testing.T) {
	o := newPacedOwner()
	b := o.batch("ab")
	b.holdSpares(o.now)
	o.pacing.noteResponse(b.targets[1], true, o.now, o.now)
	o.pacing.noteResponse(b.targets[2], false, o.now, o.now.Add(time.Second))
	if got := o.send(o.batch("ac bd")); got != "cb" {
		t.Errorf("after an error of a and a held message to b, %q get the batch at once, want c and b", got)
	}
}

func TestPacingForgetsFormerReplicas(t *testing.T) {
	o := newPacedOwner()
	o.now = o.now.Add(forgetPeerAfter)
	o.send(o.batch("mn"))
	if got := len(o.pacing.peers); got != 2 {
		t.Errorf("the owner remembers %d peers, want 2", got)
	}
}
