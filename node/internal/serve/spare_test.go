package serve

import (
	"slices"
	"testing"

	"github.com/chordkv/chord/node/internal/env"
	"github.com/chordkv/chord/node/kv"
)

// quorumBatch returns a batch of two commits that need this server and one of the replicas "b" and "c".
func quorumBatch(s *Server) *batch {
	b := &batch{server: s}
	for range 2 {
		b.commits = append(b.commits, &commit{need: 2, tally: tally{asked: 3}})
	}
	for _, addr := range []string{"self", "b", "c"} {
		b.addTarget(kv.Member{Addr: addr})
	}
	return b
}

// spared returns the address of the replica whose message may wait, or "" if there is none.
func spared(b *batch) string {
	if to := b.spareTarget(); to != nil {
		return to.member.Addr
	}
	return ""
}

// A message is held only if the owner is busy, and the faster replica alone can commit the whole batch.
func TestWhichReplicaIsSpared(t *testing.T) {
	for _, c := range []struct {
		name, fastest string
		change        func(b *batch)
		want          string
	}{
		{"the first is faster", "b", func(*batch) {}, "c"},
		{"the second is faster", "c", func(*batch) {}, "b"},
		{"no response yet", "", func(*batch) {}, ""},
		{"the fastest is in another replica set", "d", func(*batch) {}, ""},
		{"one write", "b", func(b *batch) { b.commits = b.commits[:1] }, ""},
		{"one busy key", "b", func(b *batch) { b.commits, b.commits[0].busy = b.commits[:1], true }, "c"},
		{"a write at level all", "b", func(b *batch) { b.commits[1].need = 3 }, ""},
		{"a write at level one", "b", func(b *batch) { b.commits[1].need = 1 }, ""},
		{"a write that skips a suspected replica", "b", func(b *batch) { b.commits[1].asked = 2 }, ""},
		{"one other replica", "b", func(b *batch) { b.targets = b.targets[:2] }, ""},
		{"several replica sets", "b", func(b *batch) { b.addTarget(kv.Member{Addr: "d"}) }, ""},
	} {
		s := new(Server)
		if c.fastest != "" {
			s.pacing.noteFirst(c.fastest)
		}
		b := quorumBatch(s)
		c.change(b)
		if got := spared(b); got != c.want {
			t.Errorf("%s: the spared replica is %q, want %q", c.name, got, c.want)
		}
	}
}

// Some batches go to both replicas at once, and the replica that responds first is no longer spared.
func TestSparedReplicaChanges(t *testing.T) {
	s := new(Server)
	for _, roles := range [][2]string{{"b", "c"}, {"c", "b"}, {"c", "b"}, {"b", "c"}} {
		fast, slow := roles[0], roles[1]
		s.pacing.noteFirst(fast)
		var got []string
		for range raceInterval {
			got = append(got, spared(quorumBatch(s)))
		}
		if want := append(slices.Repeat([]string{slow}, raceInterval-1), ""); !slices.Equal(got, want) {
			t.Errorf("after %s has responded first, the spared replicas are %q, want %q", fast, got, want)
		}
	}
}

// Only the first successful response of another replica decides the roles.
func TestFirstAcknowledgmentDecidesRoles(t *testing.T) {
	s := &Server{Env: new(env.Env)}
	s.Address = "self"
	for _, order := range [][]string{{"self", "b", "c"}, {"c", "self", "b"}} {
		b := &batch{server: s}
		for _, addr := range order {
			b.settle(target{kv.Member{Addr: addr}, []*span{{}}}, make([]kv.PartAnswer, 1))
		}
		want := order[slices.IndexFunc(order, func(addr string) bool { return addr != "self" })]
		if got := s.pacing.fastest.Load(); got == nil || *got != want {
			t.Errorf("after responses from %q, the faster replica is not %s", order, want)
		}
	}
}
