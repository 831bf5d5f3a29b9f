package node_test

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// notebook collects the trace events of all servers of a cluster.
type notebook struct {
	turn atomic.Uint64
	mu   sync.Mutex
	all  []node.Note
}

func (b *notebook) notes(chosen func(ring.ID) bool) *node.Notes {
	return &node.Notes{Chosen: chosen, Turn: func() uint64 { return b.turn.Add(1) }, Note: func(n node.Note) {
		n.Key, n.Value = slices.Clone(n.Key), slices.Clone(n.Value)
		b.mu.Lock()
		defer b.mu.Unlock()
		b.all = append(b.all, n)
	}}
}

// take returns the trace events since the last call, without the fields that differ between runs.
func (b *notebook) take(t *testing.T) (lines []string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, n := range b.all {
		if n.Kind == node.NoteSeen && n.Begin >= n.End || n.Kind != node.NoteSeen && n.Begin == 0 {
			t.Errorf("turns %d to %d of a note of kind %d", n.Begin, n.End, n.Kind)
		}
		line := fmt.Sprintf("%s by %s", [...]string{"seen", "given", "built"}[n.Kind], n.By)
		if n.Value != nil {
			line += fmt.Sprintf(" %q", n.Value)
		}
		if n.Gone {
			line += " gone"
		}
		if n.Kind == node.NoteBuilt && !n.Version.Newer(n.Found) {
			t.Errorf("%s: %v was built on %v", line, n.Version, n.Found)
		}
		lines = append(lines, line)
	}
	b.all = nil
	return lines
}

// Each server that responds to a client traces the version in its response, and the owner traces each version that it
// assigns, however the operation has reached it. Reads at level one and retries are not traced.
func TestNotes(t *testing.T) {
	inCluster(t, 1, node.DefaultConfig(), func(c *cluster) {
		var b notebook
		c.notes = b.notes(func(ring.ID) bool { return true })
		c.peers = func(w *wire) node.Peers { return batcher{w, new(messages)} }
		procs := c.bootstrap(3, 1)
		c.converge(30 * time.Second)
		c.hearAll()
		door, owner := procs[0], procs[1]
		keys := c.keysOf(owner, 4)
		d, o := door.addr, owner.addr
		put := node.Op{Kind: node.OpPut, Key: []byte(keys[0]), Value: []byte("a"), Request: node.RequestID{1}}
		get := node.Op{Kind: node.OpGet, Key: put.Key}
		absent := node.Op{Kind: node.OpPut, Key: put.Key, Value: []byte("b"), If: node.IfAbsent}
		again := put
		again.Again(time.Second)
		weak := get
		weak.Level = node.LevelOne
		batch := []node.Op{
			{Kind: node.OpPut, Key: []byte(keys[2]), Value: []byte{}, Request: node.RequestID{2}},
			{Kind: node.OpPut, Key: []byte(keys[3]), Value: []byte("c"), Request: node.RequestID{3}},
		}
		for _, step := range []struct {
			name string
			at   *process
			ops  []node.Op
			want []string
		}{
			{"put", door, []node.Op{put}, []string{"given by " + o + ` "a"`, "seen by " + o, "seen by " + d}},
			{"put again", door, []node.Op{again}, nil},
			{"get from the replicas", door, []node.Op{get}, []string{"seen by " + d + ` "a"`}},
			{"get at the owner", owner, []node.Op{get}, []string{"seen by " + o + ` "a"`}},
			{"get at level one", door, []node.Op{weak}, nil},
			{"condition that does not hold", door, []node.Op{absent}, []string{"seen by " + o, "seen by " + d}},
			{"increment", owner, []node.Op{increment(keys[1], 7)}, []string{"built by " + o + ` "7"`, "seen by " + o}},
			{"delete", owner, []node.Op{{Kind: node.OpDelete, Key: put.Key}}, []string{"given by " + o + " gone", "seen by " + o}},
			{"get of nothing", owner, []node.Op{get}, []string{"seen by " + o + " gone"}},
			{"puts in one message", door, batch, []string{
				"given by " + o + ` ""`, "seen by " + o, "seen by " + d, "given by " + o + ` "c"`, "seen by " + o, "seen by " + d,
			}},
		} {
			if len(step.ops) > 1 {
				step.at.DoBatch(c.t.Context(), step.ops)
			} else {
				_, _ = step.at.Do(c.t.Context(), step.ops[0]) // the trace events show the outcome
			}
			synctest.Wait() // a replica that is still storing this step's write would send the next get to the owner
			if got := b.take(t); !slices.Equal(got, step.want) {
				t.Errorf("%s: got notes %q, want %q", step.name, got, step.want)
			}
		}
	})
}

// Only the chosen keys are traced.
func TestNotesOfSomeKeys(t *testing.T) {
	inCluster(t, 1, node.DefaultConfig(), func(c *cluster) {
		var b notebook
		c.notes = b.notes(func(place ring.ID) bool { return place == ring.BySHA256.Of([]byte("chosen")) })
		p := c.bootstrap(1, 1)[0]
		c.converge(30 * time.Second)
		c.put(p, "chosen", "x")
		c.put(p, "other", "y")
		if got, want := b.take(t), []string{"given by " + p.addr + ` "x"`, "seen by " + p.addr}; !slices.Equal(got, want) {
			t.Errorf("got notes %q, want %q", got, want)
		}
	})
}
