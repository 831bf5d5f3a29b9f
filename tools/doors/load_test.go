package doors_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

const loadedKeys = 50 // number of counters, and also of strings to append to

// load records the increments and appends of several clients, including those with an unknown outcome.
type load struct {
	runs atomic.Int64 // pipelines without an error

	mu      sync.Mutex
	least   [loadedKeys]int64 // acknowledged increments
	most    [loadedKeys]int64 // acknowledged increments plus those with an unknown outcome
	words   map[string]fate   // the appended words, each of which is unique
	replies map[string]int    // counts the results of increments, by error
}

type fate byte

const (
	acknowledged fate = iota
	unknown
	refused // nothing was applied
)

// fateOf classifies the reply to a write.
func fateOf(err error) fate {
	var reply redis.Error
	switch {
	case err == nil:
		return acknowledged
	case errors.As(err, &reply) && strings.HasPrefix(reply.Error(), "UNAVAILABLE "):
		return refused
	default: // includes a broken connection
		return unknown
	}
}

// work sends pipelines of 16 commands until ctx is done.
func (l *load) work(ctx context.Context, c redis.UniversalClient, worker int) {
	rng := rand.New(rand.NewPCG(*firstSeed, uint64(worker)))
	for n := 0; ctx.Err() == nil; n += 8 {
		var counters, texts [8]int
		var words [8]string
		p := c.Pipeline()
		for i := range 8 {
			counters[i], texts[i] = rng.IntN(loadedKeys), rng.IntN(loadedKeys)
			words[i] = fmt.Sprintf("%d:%d", worker, n+i)
			p.Incr(ctx, fmt.Sprint("count:", counters[i]))
			p.Append(ctx, fmt.Sprint("text:", texts[i]), words[i]+" ")
		}
		replies, err := p.Exec(context.WithoutCancel(ctx))
		if err == nil {
			l.runs.Add(1)
		}
		l.mu.Lock()
		for i := range 8 {
			switch fateOf(replies[2*i].Err()) {
			case acknowledged:
				l.least[counters[i]]++
				l.most[counters[i]]++
			case unknown:
				l.most[counters[i]]++
			}
			l.words[words[i]] = fateOf(replies[2*i+1].Err())
			l.replies[fmt.Sprint(replies[2*i].Err())]++
		}
		l.mu.Unlock()
	}
}

// startLoad runs clients against the addresses until stop is called.
func startLoad(t *testing.T, addrs ...string) (l *load, stop func()) {
	var clients []redis.UniversalClient
	for _, addr := range addrs {
		clients = append(clients, goRedis(t, endpoint{"tcp", addr}))
	}
	return startLoadWith(t, clients...)
}

// startLoadWith is like startLoad, but uses the given clients. Several workers share each client.
func startLoadWith(t *testing.T, clients ...redis.UniversalClient) (l *load, stop func()) {
	l = &load{words: make(map[string]fate), replies: make(map[string]int)}
	ctx, cancel := context.WithCancel(t.Context())
	var workers sync.WaitGroup
	for i := range 8 {
		workers.Go(func() { l.work(ctx, clients[i%len(clients)], i) })
	}
	return l, func() {
		cancel()
		workers.Wait()
	}
}

// wait waits until the given number of additional pipelines have succeeded.
func (l *load) wait(t *testing.T, runs int64) {
	t.Helper()
	begin, deadline := l.runs.Load(), time.Now().Add(time.Minute)
	for l.runs.Load() < begin+runs {
		if time.Now().After(deadline) {
			t.Fatalf("%d of %d pipelines in a minute", l.runs.Load()-begin, runs)
		}
		time.Sleep(20 * time.Millisecond)
	}
}

// check compares the stored values with the acknowledged writes.
func (l *load) check(t *testing.T, c *redis.Client) {
	t.Helper()
	t.Logf("%d pipelines without an error, %d writes; replies: %v", l.runs.Load(), 2*len(l.words), l.replies)
	there := make(map[string]int)
	for i := range loadedKeys {
		n, err := c.Get(t.Context(), fmt.Sprint("count:", i)).Int64()
		if err != nil || n < l.least[i] || n > l.most[i] {
			t.Errorf("counter %d: %d, %v; want %d to %d", i, n, err, l.least[i], l.most[i])
		}
		text, err := c.Get(t.Context(), fmt.Sprint("text:", i)).Result()
		must(t, err)
		last := make(map[string]int) // by worker
		for word := range strings.FieldsSeq(text) {
			there[word]++
			if l.words[word] != acknowledged {
				continue
			}
			worker, number, _ := strings.Cut(word, ":")
			n, _ := strconv.Atoi(number)
			if n < last[worker] {
				t.Errorf("string %d has %s after the same worker's later word %d", i, word, last[worker])
			}
			last[worker] = n
		}
	}
	for word, f := range l.words {
		if n := there[word]; n > 1 || n == 0 && f == acknowledged || n == 1 && f == refused {
			t.Errorf("%s: stored %d times, but the reply was %q", word, n, [...]string{"OK", "unknown", "nothing applied"}[f])
		}
	}
}
