package serve

import (
	"sync"

	"github.com/chordkv/chord/node/kv"
)

// batchAnswers collects the results of a batch of operations for a caller that waits for all of them.
type batchAnswers struct {
	mu       sync.Mutex
	answers  []kv.Answer
	answered []bool
	left     int    // number of operations without a result
	wake     func() // called when the last result has arrived
	over     bool   // the caller has stopped waiting
}

func newBatchAnswers(n int) *batchAnswers {
	return &batchAnswers{answers: make([]kv.Answer, n), answered: make([]bool, n), left: n}
}

// putAll calls put for each answer.
func (t *batchAnswers) putAll(answers []kv.Answer) {
	for _, a := range answers {
		t.put(a.Index, a.Result, a.Err)
	}
}

// put stores the result of operation i. It does nothing if the operation already has a result, or if the caller has
// stopped waiting.
func (t *batchAnswers) put(i int, r kv.Result, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.over || t.answered[i] {
		return
	}
	t.answers[i] = kv.Answer{Index: i, Result: r, Err: err}
	t.answered[i] = true
	t.left--
	if t.left == 0 {
		t.wake()
	}
}

// end stops collecting and returns the results. An operation without a result gets the error that missing returns for
// it.
func (t *batchAnswers) end(missing func(i int) error) []kv.Answer {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.over = true
	for i, answered := range t.answered {
		if !answered {
			t.answers[i] = kv.Answer{Index: i, Err: missing(i)}
		}
	}
	return t.answers
}
