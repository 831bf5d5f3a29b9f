package node_test

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// counting is a network that counts the RPCs on records.
type counting struct {
	*wire
	sent *atomic.Int32
}

func (m counting) Apply(ctx context.Context, to node.Member, by node.Ballot, records []node.Record, replaces []node.Version) ([]node.Version, error) {
	m.sent.Add(1)
	return m.wire.Apply(ctx, to, by, records, replaces)
}

func (m counting) Fetch(ctx context.Context, to node.Member, by node.Ballot, wants []node.Want) ([]node.Found, error) {
	m.sent.Add(1)
	return m.wire.Fetch(ctx, to, by, wants)
}

func (m counting) Exchange(ctx context.Context, to node.Member, parts []node.Part) []node.PartAnswer {
	m.sent.Add(1)
	return m.wire.Exchange(ctx, to, parts)
}

func (m counting) Confirm(ctx context.Context, to node.Member, ranges []node.OwnedRange) ([]bool, error) {
	m.sent.Add(1)
	return m.wire.Confirm(ctx, to, ranges)
}

// A batch takes one message to each required replica, however many key ranges its keys are in. That also holds for a
// new owner, which first asks the replicas whether the requests already have versions.
func TestOneMessageForAllStretches(t *testing.T) {
	inCluster(t, 395, node.DefaultConfig(), func(c *cluster) {
		var sent atomic.Int32
		c.peers = func(w *wire) node.Peers { return counting{w, &sent} }
		procs := c.bootstrap(2, 8)
		c.converge(30 * time.Second)
		time.Sleep(2 * time.Minute)
		newcomer := c.join(procs[0], 8)
		c.converge(30 * time.Second)
		time.Sleep(10 * time.Second)
		for _, step := range []struct {
			name string
			at   *process
			ops  func(keys []string) []node.Op
			want int32
		}{
			{"puts at a new owner", newcomer, puts, 3},
			{"puts", procs[0], puts, 2},
			{"gets", procs[0], gets, 1},
			{"appends", procs[0], func(keys []string) []node.Op {
				ops := puts(keys)
				for i := range ops {
					ops[i].Kind, ops[i].Request = node.OpAppend, node.RequestID{2, byte(i)}
				}
				return ops
			}, 2},
		} {
			ops, nodes := step.ops(c.ownKeys(step.at, 20)), map[ring.ID]bool{}
			before := sent.Load()
			for i, o := range c.batch(step.at, ops) {
				if o.Err != nil {
					c.t.Fatalf("%v %q: %v", ops[i].Kind, ops[i].Key, o.Err)
				}
				nodes[o.Result.Owner.ID] = true
			}
			time.Sleep(2 * delay)
			if got := sent.Load() - before; got != step.want || len(nodes) < 4 {
				c.t.Errorf("20 %s of %d nodes are %d messages, want %d", step.name, len(nodes), got, step.want)
			}
		}
	})
}

// A replica checks each part of a message against the ballot of that part's own key range. A rejected part does not
// affect the others, and no part is accepted because of another part's ballot.
func TestPartsOfSeveralTitles(t *testing.T) {
	inCluster(t, 396, node.DefaultConfig(), func(c *cluster) {
		p := c.bootstrap(3, 1)[0]
		time.Sleep(10 * time.Second) // until no election is running, because one would take the keys back
		ctx, self := c.t.Context(), node.Member{}
		own, _ := c.holdings(p, ring.FullArc())
		keys := []string{"a", "b", "c"}
		slices.SortFunc(keys, func(a, b string) int { return ring.Hash([]byte(a)).Compare(ring.Hash([]byte(b))) })
		at := func(i int) ring.ID { return ring.Hash([]byte(keys[i])) }
		titles := []node.Ballot{later(1), later(2), later(1)} // the last ballot is outdated for its key range
		for i, ballot := range []node.Ballot{later(1), later(2), later(3)} {
			d := node.Promise{Arc: ring.Arc{After: at((i + 2) % 3), Through: at(i)}, Settled: ballot, Filled: ballot, Group: []node.Member{own}}
			if _, err := p.Grant(ctx, self, ballot, []ring.Arc{d.Arc}); err != nil {
				c.t.Fatal(err)
			}
			if err := p.Settle(ctx, self, []node.Promise{d}); err != nil {
				c.t.Fatal(err)
			}
		}
		version := node.Version{Time: uint64(time.Now().UnixMilli()) << 16, Origin: 7}
		var parts, questions []node.Part
		for i, key := range keys {
			parts = append(parts, node.Part{By: titles[i], Records: []node.Record{{Key: []byte(key), Value: []byte("v"), Version: version}}})
			questions = append(questions, node.Part{By: titles[i], Wants: []node.Want{{Key: []byte(key)}}})
		}
		for _, asked := range [][]node.Part{parts, questions} {
			for i, a := range p.Exchange(ctx, self, asked) {
				if i == 2 {
					wantIs(c.t, "a part by the title of another stretch", a.Err, node.ErrSuperseded)
				} else if a.Err != nil || len(a.Versions)+len(a.Found) != 1 {
					c.t.Errorf("part %d: %+v", i, a)
				}
			}
		}
		for i, key := range keys {
			if v, _ := p.disk().Version([]byte(key)); v.IsZero() != (i == 2) {
				c.t.Errorf("record %d: version %v", i, v)
			}
		}
	})
}
