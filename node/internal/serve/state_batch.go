package serve

import (
	"sync"

	"github.com/chordkv/chord/node/kv"
)

// batchAnswers collects the outcomes of a batch of operations.
type batchAnswers struct {
	mu       sync.Mutex
	answers  []kv.Answer
	answered []bool
	left     int    // operations that are not answered
	wake     func() // is called when all are answered
	over     bool   // the caller does not wait any more
}

func newBatchAnswers(n int) *batchAnswers {
	return &batchAnswers{answers: make([]kv.Answer, n), answered: make([]bool, n), left: n}
}

// putAll is put for several outcomes.
func (t *batchAnswers) putAll(answers []kv.Answer) {
	for _, a := range answers {
		t.put(a.Index, a.Result, a.Err)
	}
}

// put takes in the outcome of operation i, unless it has one or the caller does not wait any more.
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

// end returns the answers. An operation that has none gets the error that missing returns for it.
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
