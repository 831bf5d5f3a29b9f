package evict

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/chordkv/chord/internal/base/pace"
	"github.com/chordkv/chord/internal/contract/feed"
	"github.com/chordkv/chord/node"
)

const (
	// sampled is how many keys are compared for each key that is evicted.
	sampled = 16
	// maxVictims limits the deletes in one round.
	maxVictims = 1024
	// maxExpiries limits the batches of expired keys in one round, because they may belong to other databases.
	maxExpiries = 16
	// maxFreeing limits the large values whose pages or blocks are deleted concurrently.
	maxFreeing = 16
	// freeTimeout limits how long one round spends on pages and blocks. The page sweep and "chord gc-chunks" delete what
	// is left.
	freeTimeout = time.Minute
	// retryPause follows a round that could not evict anything.
	retryPause = 5 * time.Millisecond
)

// runEvictor evicts keys from a database whenever it is nearly full, until ctx ends.
func (c *Cache) runEvictor(ctx context.Context, d *database) {
	for ctx.Err() == nil {
		c.memory.pressed()
		if owed := d.budget.owed.Load(); owed > 0 {
			c.relieveReplicas(ctx, d, owed)
		}
		if d.budget.excess() <= 0 {
			pace.Pause(ctx, tick, d.budget.pressure)
		} else if !c.freeSome(ctx, d, d.budget.excess) {
			pace.Pause(ctx, retryPause, nil)
		}
	}
}

// freeSome runs one round, which frees up to about excess() bytes. It evicts live keys only if removing expired data
// is not enough. It reports false if it has made no progress.
func (c *Cache) freeSome(ctx context.Context, d *database, excess func() int64) bool {
	bytes := max(excess(), 0)
	sample, expected, expired := d.sampleFor(bytes)
	for i := 0; expired && bytes > 0 && i < maxExpiries; i++ {
		expired = c.server.Expire()
		bytes = excess()
	}
	if bytes <= 0 || c.sweepHeadless(ctx, d) {
		return true
	}
	return c.evict(ctx, d, c.choose(d, sample, expected, bytes)) > 0
}

// sampleFor is index.sample for a round that frees the given number of bytes. It also estimates the number of keys.
func (d *database) sampleFor(bytes int64) (sample []candidate, expected int, expired bool) {
	average := max(d.used.Load()/max(d.candidates.Load(), 1), 1)
	expected = int(min(bytes/average+1, maxVictims))
	d.sampled, expired = d.sample(d.sampled, sampled*max(expected, sampled), time.Now().UnixMilli())
	return d.sampled, expected, expired
}

// choose returns conditional deletes that free about the given number of bytes, which should take the expected number
// of keys. They free less if the sample is not enough.
func (c *Cache) choose(d *database, sample []candidate, expected int, bytes int64) (deletes []node.Op) {
	// If the worst keys are smaller than the average, another sample is better than the good keys of this one.
	sample = lowest(sample, 2*expected)
	deletes = make([]node.Op, 0, min(len(sample), expected))
	for i := 0; i < len(sample) && bytes > 0; i++ {
		victim := &sample[i]
		key := []byte(victim.key)
		r, ok, err := c.store.GetAt(victim.place, key)
		if err != nil || !ok || r.Tombstone {
			d.refresh(c.store, victim.place, key)
		} else if d.unchanged(victim) {
			deletes = append(deletes, node.Op{Kind: node.OpDelete, Key: key, If: node.IfVersion, Version: r.Version})
			feed.Label(&deletes[len(deletes)-1], feed.Evicted)
			bytes -= victim.size + d.pagesOf(victim.head)
		}
	}
	return deletes
}

// lowest reorders a sample, and returns the n candidates with the lowest scores in ascending order. It uses
// quickselect, because only a small part of the sample has to be sorted.
func lowest(sample []candidate, n int) []candidate {
	for low, high := 0, len(sample)-1; low < n && n <= high; {
		pivot, i, j := sample[(low+high)/2].score, low, high
		for i <= j {
			for sample[i].score < pivot {
				i++
			}
			for sample[j].score > pivot {
				j--
			}
			if i <= j {
				sample[i], sample[j] = sample[j], sample[i]
				i, j = i+1, j-1
			}
		}
		if n <= j {
			high = j
		} else {
			low = i
		}
	}
	sample = sample[:min(n, len(sample))]
	slices.SortFunc(sample, func(a, b candidate) int { return cmp.Compare(a.score, b.score) })
	return sample
}

// evict executes deletes, frees the pages and blocks of the deleted values, and returns the number of evicted keys.
// Failed deletes are not retried, because the next round chooses again.
func (c *Cache) evict(ctx context.Context, d *database, deletes []node.Op) (evicted int) {
	if len(deletes) == 0 {
		return 0
	}
	outcomes := make(chan node.Answer, len(deletes))
	c.server.ServeAll(ctx, deletes, func(answers []node.Answer) {
		for _, a := range answers {
			outcomes <- a
		}
	})
	ctx, cancel := context.WithTimeout(ctx, freeTimeout)
	defer cancel()
	var freeing sync.WaitGroup
	defer freeing.Wait()
	slots := make(chan struct{}, maxFreeing)
	for range deletes {
		var a node.Answer
		select {
		case a = <-outcomes:
		case <-ctx.Done():
			return evicted
		}
		if a.Err != nil {
			continue
		}
		evicted++
		if d.evicted.Add(1); a.Result.Replaced != nil {
			slots <- struct{}{}
			freeing.Go(func() {
				defer func() { <-slots }()
				c.server.Free(ctx, deletes[a.Index], a.Result)
			})
		}
	}
	return evicted
}
