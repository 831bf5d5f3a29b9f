package serve

import (
	"fmt"
	"slices"
)

// This file is a model of the protocol in journal.go, journal_staged.go and journal_recover.go, and
// model_search_test.go explores all of its states. The model has three replicas and one hash tag with two keys.
//
//   - Each record of a batch reaches each replica separately, in any order, or never.
//   - Repair copies single records between replicas, and the owner purges the tombstones of keys.
//   - At any step, the owner may give up waiting for a batch, or crash.
//   - An election merges the stores of two replicas record by record, so it may keep any part of an uncommitted batch.
//
// An election is one step, and the third replica then does not count until it has been refilled. The model thus assumes
// the two guarantees in the package comment. It has no retries, expiry, full stores or near reads.

// rule is a safety rule of the protocol. A model can omit one.
type rule string

const (
	ruleQuorum        rule = "a batch commits only at a quorum"
	ruleOwnStore      rule = "the quorum includes the owner"
	ruleResign        rule = "an owner resigns if its store lacks part of a failed batch"
	ruleWriteBack     rule = "after a failed batch, the owner commits what it reads"
	ruleJournal       rule = "the journal commits before the keys"
	ruleRecover       rule = "an owner completes a journal that it finds"
	ruleOverlapReads  rule = "a turn reads the keys of the previous journal"
	ruleOverlapKeeps  rule = "a journal repeats the records of the one that it replaces"
	ruleNoBypass      rule = "a single write waits until the journal is deleted"
	rulePurge         rule = "a tombstone is purged only if all replicas have it"
	ruleAnnounce      rule = "segments are announced before they are written"
	ruleSegmentsFirst rule = "segments commit before the journal that refers to them"
	ruleStagedCommit  rule = "a staged journal commits before the keys"
	ruleRetire        rule = "a staged journal is retired before its segments are deleted"
)

// violation is a broken invariant.
type violation string

const (
	writeLost      violation = "a write that was acknowledged or read is lost"
	notAtomic      violation = "a transaction is not atomic"
	keyReturned    violation = "a deleted key has returned"
	segmentMissing violation = "a committed journal lacks its segment"
	segmentLeft    violation = "a segment has outlived its journal"
)

// The slots of a store.
const (
	keyA = iota
	keyB
	journalSlot
	segmentSlot
)

// versions is a store or a batch. It has the version of the record in each slot, or 0 if there is no record. A version
// determines the contents of its record. Operation n gives its keys the version n, and its segment the version 2n. The
// segment's tombstone has the version 2n+1. The journal's record has the version 4n plus one of the constants below.
type versions [4]uint8

const (
	announced = iota
	toApply
	retired
	deleted
)

// effect is what an operation does to a key.
type effect uint8

const (
	keeps effect = iota
	puts
	deletes
)

// operation is a client's write. Its first phase is writingSingle, writingJournal or announcing.
type operation struct {
	first   phase
	effects [2]effect
}

// phase says what the batch in flight is for.
type phase uint8

const (
	idle phase = iota
	writingBack
	writingSingle
	writingJournal
	writingKeys
	announcing
	writingSegment
	retiring
	deletingSegment
	deletingJournal
)

var phaseNames = []string{
	"is idle", "writes its store back", "writes a single key", "writes the journal", "writes the keys",
	"announces the segment", "writes the segment", "retires the journal", "deletes the segment", "deletes the journal",
}

// values is what a client sees of the two keys: the number of the operation that has put each, or 0 if it is absent.
type values [2]uint8

// maxOperations includes the unused number 0, and the operation 1 that has created the keys.
const maxOperations = 5

func (v values) bit() uint32 { return 1 << (v[keyA]*maxOperations + v[keyB]) }

// state is a state of the model.
type state struct {
	stores   [3]versions // the first is the owner's
	outdated bool        // the last replica has missed the election
	failures uint8
	started  uint8 // the number of the latest operation

	// The owner's memory.
	phase   phase
	batch   versions
	op      uint8 // the operation that the batch belongs to
	waiting bool  // that operation's client waits for its reply
	carries bool  // the batch also has the keys of the operation before it

	journals [maxOperations][2]uint8 // the versions of the keys in each operation's journal
	results  [maxOperations]values   // the keys after each operation, as it has computed them
	allowed  uint32                  // the set of values that a client may see next
	broken   violation
}

// model is the parameters of a search.
type model struct {
	operations  []operation // by number
	maxFailures uint8
	without     rule
}

func newModel(maxFailures uint8, without rule, operations []operation) *model {
	create := operation{writingJournal, [2]effect{puts, puts}}
	return &model{slices.Concat([]operation{{}, create}, operations), maxFailures, without}
}

func (m *model) start() state {
	created := versions{1, 1}
	s := state{stores: [3]versions{created, created, created}, started: 1}
	s.results[1] = values{1, 1}
	s.allowed = s.results[1].bit()
	return s
}

// action describes a step, for the report of a violation.
type action struct {
	what          string
	replica, slot int
}

func (a action) describe(after *state) string {
	what := a.what
	if a.slot >= 0 {
		what = fmt.Sprintf(what, []string{"key A", "key B", "the journal", "the segment"}[a.slot], a.replica)
	}
	return fmt.Sprintf("%-44s stores %v; the owner %s %v", what, after.stores, phaseNames[after.phase], after.batch)
}

// steps calls next with every state that can follow s.
func (m *model) steps(s *state, next func(action, state)) {
	m.replicaSteps(s, next)
	if s.failures < m.maxFailures {
		m.failureSteps(s, next)
	}
	if m.committed(s) {
		m.ownerSteps(*s, func(n state) { next(action{"the owner continues", 0, -1}, n) })
	}
}

// current returns the stores that count under the owner's ballot.
func (s *state) current() []versions {
	if s.outdated {
		return s.stores[:2]
	}
	return s.stores[:]
}

// replicaSteps yields the deliveries of records, repairs and purges.
func (m *model) replicaSteps(s *state, next func(action, state)) {
	for slot := range s.batch {
		for to, store := range s.current() {
			receive := func(what string, version uint8) {
				if version > store[slot] {
					n := *s
					n.stores[to][slot] = version
					next(action{what, to, slot}, n)
				}
			}
			receive("%s reaches replica %d", s.batch[slot])
			for _, from := range s.current() {
				receive("repair copies %s to replica %d", from[slot])
			}
		}
	}
	if s.outdated {
		n := *s
		n.stores[2], n.outdated = s.stores[0], false
		next(action{"the outdated replica is refilled", 0, -1}, n)
	}
	for key := range 2 {
		version := s.stores[0][key]
		confirmed := s.stores[1][key] == version && s.stores[2][key] == version
		if m.operations[version].effects[key] != deletes || (!confirmed && m.without != rulePurge) {
			continue
		}
		n := *s
		for i := range n.stores {
			if n.stores[i][key] == version {
				n.stores[i][key] = 0
			}
		}
		next(action{"%s is purged by replica %d", 0, key}, n)
	}
}

// failureSteps yields the elections that follow a crash or a resignation, and the timeout of a batch.
func (m *model) failureSteps(s *state, next func(action, state)) {
	failed := *s
	failed.failures++
	failed.phase, failed.batch, failed.op, failed.waiting, failed.carries = idle, versions{}, 0, false, false
	for absent, what := range []string{"replicas 1 and 2 elect", "replicas 0 and 2 elect", "replicas 0 and 1 elect"} {
		var merged versions
		for i, store := range s.current() {
			for slot := range store {
				if i != absent {
					merged[slot] = max(merged[slot], store[slot])
				}
			}
		}
		n := failed
		n.stores, n.outdated = [3]versions{merged, merged}, true
		next(action{what, 0, -1}, n)
	}
	if s.phase != idle && (s.stores[0].has(s.batch) || m.without == ruleResign) {
		if m.without != ruleWriteBack {
			failed.phase, failed.batch = writingBack, s.stores[0]
		}
		next(action{"the batch times out", 0, -1}, failed)
	}
}

// has reports whether a store has every record of a batch, or a newer one.
func (v versions) has(batch versions) bool {
	for slot := range v {
		if v[slot] < batch[slot] {
			return false
		}
	}
	return true
}

// committed reports whether the owner may regard its batch as committed.
func (m *model) committed(s *state) bool {
	own, second, third := s.stores[0].has(s.batch), s.stores[1].has(s.batch), s.stores[2].has(s.batch)
	switch m.without {
	case ruleQuorum:
		return own
	case ruleOwnStore:
		return (own && (second || third)) || (second && third)
	}
	return own && (second || third)
}

// read returns what a client sees of the keys in a store.
func (m *model) read(store versions) (seen values) {
	for key := range seen {
		if m.operations[store[key]].effects[key] == puts {
			seen[key] = store[key]
		}
	}
	return seen
}

// check returns the invariant, if any, that is broken when a client sees the given values at an idle owner.
func (m *model) check(s *state, seen values) violation {
	if s.allowed&seen.bit() != 0 {
		if segment := s.stores[0][segmentSlot]; segment != 0 && segment%2 == 0 {
			return segmentLeft
		}
		return ""
	}
	results := s.results[1 : s.started+1]
	for key := range seen {
		mayExist := slices.ContainsFunc(results, func(r values) bool { return s.allowed&r.bit() != 0 && r[key] != 0 })
		if seen[key] != 0 && !mayExist {
			return keyReturned
		}
	}
	if slices.Contains(results, seen) {
		return writeLost
	}
	return notAtomic
}
