package node_test

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/dataformat/redo"
	"github.com/chordkv/chord/node"
)

// The head of a collection, with and without a log.
const (
	loggedHead       = "\x02page-id-" + redo.LogMarker + "changes"
	checkpointedHead = "\x02page-id-\x01tree"
)

// runLogs is a node.Runner that runs one program at a time. It takes 10 ms for the program "wait KEY". The program
// "log KEY OTHERS..." gives KEY a log, and reads the other keys. A checkpoint removes the log.
func runLogs(tag node.Tag, programs [][]byte) (node.Batch, error) {
	args, head := strings.Fields(string(programs[0])), loggedHead
	key, checkpoint := redo.CheckpointKey(programs[0])
	if checkpoint {
		args, head = []string{"checkpoint", string(key)}, checkpointedHead
	}
	if args[0] == "wait" {
		time.Sleep(10 * time.Millisecond)
		return node.Batch{Replies: []node.Reply{{}}}, nil
	}
	for _, key := range args[1:] {
		if _, err := tag.Get([]byte(key)); err != nil {
			return node.Batch{}, err
		}
	}
	put := putOp(args[1], head)
	put.Form = node.Hash
	return node.Batch{Replies: []node.Reply{{Wrote: !checkpoint}}, Writes: []node.Op{put}}, nil
}

func inLogRing(t *testing.T, f func(r *loopRing)) {
	t.Helper()
	inLoopRing(t, func(r *loopRing) {
		for _, p := range r.all() {
			p.SetRunner(runLogs, nil)
		}
		f(r)
	})
}

// No get returns a log, at whichever step of the program that writes the log it arrives.
func TestGetsNeverSeeALog(t *testing.T) {
	for _, program := range []string{"log h", "log {t}h", "log {t}h {t}other"} {
		inLogRing(t, func(r *loopRing) {
			key := strings.Fields(program)[1]
			owner, other := r.roles(key)
			r.hearAll()
			for _, level := range []node.Level{node.LevelQuorum, node.LevelAll} {
				for after := 2 * time.Millisecond; after < 24*time.Millisecond; after += 1100 * time.Microsecond {
					var programs sync.WaitGroup
					programs.Go(func() { r.wantRun(owner, "wait "+key, "") })
					time.Sleep(time.Millisecond)
					programs.Go(func() { r.wantRun(owner, program, "") })
					time.Sleep(after)
					for _, via := range []*process{owner, other} {
						if got := r.do(via, get(key, level)).Value; redo.HasLog(got) {
							r.t.Errorf("%s: a get at level %v, %v later, returned the log", program, level, after)
						}
					}
					programs.Wait()
					r.wantValue(owner, key, checkpointedHead)
				}
			}
		})
	}
}

// A write that replaces a collection reports the old head, so that its sender can free the pages.
func TestDeleteNeverSeesALog(t *testing.T) {
	inLogRing(t, func(r *loopRing) {
		owner, other := r.roles("h")
		r.wantRun(owner, "log h", "")
		if got := r.do(other, node.Op{Kind: node.OpDelete, Key: []byte("h")}).Replaced; string(got) != checkpointedHead {
			r.t.Errorf("the delete has replaced %q, want %q", got, checkpointedHead)
		}
	})
}

// A log stays while it grows, and gets its checkpoint once it is idle, although no client reads the key.
func TestIdleLogGetsACheckpoint(t *testing.T) {
	for _, program := range []string{"log h", "log {t}h {t}other"} {
		inLogRing(t, func(r *loopRing) {
			key := strings.Fields(program)[1]
			owner, _ := r.roles(key)
			wantStored := func(when, want string) {
				for _, p := range r.all() {
					if got, _, err := p.disk().Get([]byte(key)); err != nil || string(got.Value) != want {
						r.t.Fatalf("%s, %s: %s stores %q, %v; want %q", program, when, p.addr, got.Value, err, want)
					}
				}
			}
			for range 10 {
				r.wantRun(owner, program, "")
				time.Sleep(300 * time.Millisecond)
				wantStored("while the log grows", loggedHead)
			}
			time.Sleep(3 * time.Second)
			wantStored("when the log is idle", checkpointedHead)
		})
	}
}
