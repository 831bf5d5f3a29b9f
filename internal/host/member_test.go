package host

import (
	"context"
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/host/address"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
)

// twoRings starts two processes of one cluster that are rings of their own and know nothing of each other: one has
// begun it, the other was a member, and keeps nothing of it.
func twoRings(t *testing.T) (one, other *process) {
	t.Helper()
	cfg := DefaultConfig()
	cfg.Listen, cfg.Admin, cfg.Store, cfg.VNodes = "127.0.0.1:0", "off", StoreMemory, 2
	var rings []*process
	for i := range 2 {
		p, err := startProcess(t.Context(), cfg, Options{}, false)
		if err != nil {
			t.Fatal(err)
		}
		stop, end := context.WithCancel(context.Background())
		done := make(chan error)
		t.Cleanup(func() {
			end()
			if err := <-done; err != nil {
				t.Error(err)
			}
		})
		go func() { done <- p.run(stop, context.Background(), func(context.Context) error { return nil }) }()
		p.core.SetPlacement(ring.BySlot)
		if i > 0 {
			err = p.data.Records.SetBirth(2)
		}
		if err := errors.Join(err, p.member.joiner().Around.SetCluster(rpc.ClusterID{1}, nil), p.core.Create()); err != nil {
			t.Fatal(err)
		}
		rings = append(rings, p)
	}
	if !rings[0].core.Alone() || rings[1].core.Alone() {
		t.Fatal("want one that has all keys to itself, and one that has none")
	}
	return rings[0], rings[1]
}

// setJoin changes --join of a server that is not looking for its ring.
func (p *process) setJoin(join ...string) {
	p.member.cfg.Join = join
	p.member.seeds = address.NewSeeds(join, p.local, p.data.Peers, p.log)
	p.gossiper.seeds = p.member.seeds
}

// Two rings become one by gossip alone: it is enough that one introduces itself to the other's gossip, as it does with
// seeds and remembered peers that gossip does not show, because it never knew them or has forgotten them.
func TestGossipReunites(t *testing.T) { memnet.Bubble(t, testGossipReunites) }

func testGossipReunites(t *testing.T) {
	one, other := twoRings(t)
	for _, p := range []*process{one, other} {
		if err := p.gossiper.join(t.Context()); err != nil { // there is nobody to introduce it to yet
			t.Fatal(err)
		}
	}
	other.setJoin(one.local.Addr)
	if err := other.gossiper.join(t.Context()); err != nil {
		t.Fatal(err)
	}
	put(t, one.local.Addr, "hello", "world") // needs both, by the default quorums
	wantValue(t, other.local.Addr, "hello", "world")
	g, err := other.gossiper.start(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if lost := other.gossiper.lost(t.Context(), g, time.Now()); len(lost) != 0 {
		t.Errorf("%v are lost by gossip, want none", lost)
	}
}

// Two rings become one as soon as the source that a process of one asks names a process of the other.
func TestReuniteByFile(t *testing.T) { memnet.Bubble(t, testReuniteByFile) }

func testReuniteByFile(t *testing.T) {
	one, other := twoRings(t)
	members := filepath.Join(t.TempDir(), "members")
	other.setJoin("file://" + members)
	write(t, members, one.local.Addr+"\n")
	other.member.joiner().Remember()
	eventually(t, func() error {
		if one.core.Alone() {
			return errors.New("nobody else keeps any keys")
		}
		return nil
	})
	put(t, one.local.Addr, "hello", "world") // needs both, by the default quorums
	wantValue(t, other.local.Addr, "hello", "world")
}
