package selfcheck

import (
	"slices"
	"time"

	"github.com/chordkv/chord/internal/observe/proof"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

// A version is provably invented only if the server that it names has reported all its versions around that time. An
// idle server reports nothing, and a checker cannot call it, because a version contains no address. The checker's
// responses therefore list the origins of unexplained versions, which spread with the turns (turns.go). A server that
// finds its own origin there puts the lot in use.

// maxQuestions limits the unexplained versions for which a checker waits.
const maxQuestions = 256

// question is a version of a key that was seen, and that its source has neither reported nor denied.
type question struct {
	source
	key, time uint64
}

// updateQuestions records the question that a note raises, or removes the one that it answers. The caller holds mu.
func (c *Checker) updateQuestions(q question, k *key, n *proof.Note, now time.Time) {
	gave := func(m proof.Note) bool { return m.Kind != proof.Seen && m.Version == n.Version }
	switch {
	case n.Kind != proof.Seen:
		delete(c.questions, q)
	case q.time <= max(k.before, c.told[q.source].until): // no further report can change the verdict
	case len(c.questions) < maxQuestions && !slices.ContainsFunc(k.Notes(), gave):
		c.questions[q] = now
	}
}

// unexplained returns TellResponse.unexplained. The caller holds mu.
func (c *Checker) unexplained(lots []*chordv1.Lot) (origins []uint64) {
	for q := range c.questions {
		reported := slices.ContainsFunc(lots, func(l *chordv1.Lot) bool { return l.GetNumber() == q.number })
		if reported && !slices.Contains(origins, q.origin) {
			origins = append(origins, q.origin)
		}
	}
	return origins
}

// closeQuestions has a key judged again once the source has responded or the wait has ended. The caller holds mu.
func (c *Checker) closeQuestions(now time.Time) {
	for q, asked := range c.questions {
		if q.time <= c.told[q.source].until || now.Sub(asked) > silentFor {
			delete(c.questions, q)
			if k := c.keys[q.key]; k != nil {
				k.news = true
			}
		}
	}
}
