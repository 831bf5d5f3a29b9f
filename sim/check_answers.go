package sim

import (
	"encoding/binary"
	"fmt"
	"time"

	"github.com/chordkv/chord/internal/contract/arcset"
	"github.com/chordkv/chord/internal/observe/proof"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// answers judges what all processes answer, whoever asked: whether it fits registers of which each write has a newer
// version than what it found. It hears of each answer, and of each version that is given, from the processes
// themselves, in the order in which everything happens, and takes no step of its own.
type answers struct {
	w     *World
	turn  uint64
	books map[string]*proof.Book // by key
	order []string               // in which they were first used
	heard bool                   // there was an answer
	found *Violation

	recovered []ring.Arc // key ranges whose writes an operator has given up
}

// linearizable reports whether every answer by quorum has to fit the others. It does not if quorums are no majorities,
// or if what has been acknowledged may be lost: with a disk that was not synced, or with those who are given up.
func (s *Scenario) linearizable() bool {
	n := &s.Node
	write, read := n.Quorums()
	return 2*write > n.Replicas && 2*read > n.Replicas && n.ForgetDead == 0 && (s.Disk.SyncInterval == 0 || s.Crash == CrashProcess)
}

// notes returns the hooks through which servers report their responses. Each note is also passed to observe.
func (a *answers) notes(observe func(*node.Note)) *node.Notes {
	return &node.Notes{Chosen: func(ring.ID) bool { return true }, Turn: a.next, Note: func(n node.Note) {
		observe(&n)
		a.add(n)
	}}
}

func (a *answers) next() uint64 {
	a.turn++
	return a.turn
}

func (a *answers) add(n node.Note) {
	if a.found != nil || a.w == nil {
		return
	}
	if len(a.recovered) > 0 && arcset.Contains(a.recovered, a.w.options.Placement.Of(n.Key)) {
		return
	}
	book, ok := a.books[string(n.Key)]
	if !ok {
		key := string(n.Key)
		book = new(proof.Book)
		a.books[key], a.order = book, append(a.order, key)
	}
	host, _ := numberOf(n.By)
	note := proof.Note{
		Process: uint64(host), Begin: n.Begin, End: n.End, After: n.Begin, Before: n.End, Version: proof.Version(n.Version), Found: proof.Version(n.Found),
		Gone: n.Gone, Request: binary.BigEndian.Uint64(n.Request[:8]) ^ scramble(binary.BigEndian.Uint64(n.Request[8:])), At: a.w.Now(),
	}
	switch n.Kind {
	case node.NoteSeen:
		a.heard = true
	case node.NoteGiven:
		note.Kind = proof.Given
	case node.NoteBuilt:
		note.Kind = proof.Built
	}
	if n.Value != nil {
		note.Value = hashOf(n.Value) | 1
	}
	a.judge(string(n.Key), book.Add(note))
}

// end judges what has not been judged yet.
func (a *answers) end() error {
	for _, key := range a.order {
		if a.judge(key, a.books[key].Check()); a.found != nil {
			return a.found
		}
	}
	return nil
}

// judge fails the world if two notes contradict each other.
func (a *answers) judge(key string, wrong *proof.Wrong) {
	if wrong == nil {
		return
	}
	a.found = &Violation{
		Check: CheckAnswers, At: max(wrong.A.At, wrong.B.At), Step: a.w.stats.Steps, Detail: fmt.Sprintf("%q: %s: %s", key, anomalies[wrong.Rule], explain(wrong)),
	}
	a.w.Fail(a.found)
}

// anomalies names the violation of each rule.
var anomalies = map[proof.Rule]string{
	proof.Back:    "stale read",
	proof.Between: "lost update",
	proof.Nowhere: "a read returned a value that was never written",
	proof.Twice:   "a write was applied twice",
}

// explain says what two notes that cannot both be right are about.
func explain(wrong *proof.Wrong) string {
	if wrong.A == wrong.B {
		return describeNote(&wrong.A)
	}
	between := ", "
	if wrong.Rule == proof.Back {
		between = "; after that, "
	}
	return describeNote(&wrong.A) + between + describeNote(&wrong.B)
}

func describeNote(n *proof.Note) string {
	what := fmt.Sprintf("version %v", node.Version(n.Version))
	if n.Version == (proof.Version{}) {
		what = "no record"
	}
	who, at := addrOf(int(n.Process)), n.At.Round(time.Microsecond)
	switch n.Kind {
	case proof.Given:
		return fmt.Sprintf("at %v %s assigned %s to a write", at, who, what)
	case proof.Built:
		found := "a missing key"
		if n.Found != (proof.Version{}) {
			found = fmt.Sprintf("version %v", node.Version(n.Found))
		}
		return fmt.Sprintf("at %v %s assigned %s to a write that replaced %s", at, who, what, found)
	}
	return fmt.Sprintf("at %v %s returned %s", at, who, what)
}
