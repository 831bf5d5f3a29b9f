package serve

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/node/internal/env"
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
)

// batch is a list of commits that share their messages to the replicas; see batch.go.
type batch struct {
	server  *Server
	round   *round // the loop waits for this round until all commits are decided; may be nil
	commits []*commit

	// The memory of these lists is reused; see release.
	spans   []span
	bySpan  []*commit   // backs span.commits
	records []kv.Record // backs span.records
	targets []*exchange // this server comes first
	users   atomic.Int32
	failed  atomic.Bool // a replica has responded with an error

	began time.Time    // see holdSpares
	watch *env.Delayed // see watchChosen; nil unless messages are held

	mu        sync.Mutex // also guards the tallies of the commits
	undecided int
}

// count adds a replica's response to the tallies. own is true if the replica is this server. count returns the commits
// that the response has decided, in their original order, and whether they are the last ones. It also returns the
// commits that are not decided, but no longer have to keep their turns waiting.
func (b *batch) count(spans []*span, answers []kv.PartAnswer, own bool) (decided, early []*commit, last bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for i, sp := range spans {
		for _, c := range sp.commits {
			switch err := answers[i].Err; {
			case c.decided && err == nil:
				c.lateAcks.Add(1)
			case c.decided:
			case err == nil:
				c.acks++
				c.ownerStored = c.ownerStored || own || mutant.AckOwnLate.On()
			default:
				c.addFailure(err, own)
			}
		}
	}
	for _, c := range b.commits {
		if c.decided {
			continue
		}
		if !c.succeeded() && c.acks+len(c.failures) < c.asked {
			// Single-key writes that need more replicas than a majority end their turn at that majority, so that one
			// replica that hangs cannot block the writes that do not need it.
			committed := c.ownerStored && c.acks > len(c.turn.keyRange.Group)/2
			if committed && len(c.jobs) > 0 && !c.early {
				c.early = true
				early = append(early, c)
				// This cannot wait for commit.publish. Once the lock is released, the next response may answer the jobs
				// and recycle them.
				if sink := c.turn.server.Sink.Load(); sink != nil {
					c.report(sink)
				}
			}
			continue
		}
		if decided == nil {
			decided = make([]*commit, 0, b.undecided)
		}
		c.decided = true
		decided = append(decided, c)
	}
	b.undecided -= len(decided)
	return decided, early, len(decided) > 0 && b.undecided == 0
}

// addFailure counts a response that is not an acknowledgment.
func (t *tally) addFailure(err error, own bool) {
	if kv.Refusal(err) {
		t.refused++
	}
	if own {
		t.ownerErr = err
	}
	t.failures = append(t.failures, err)
}
