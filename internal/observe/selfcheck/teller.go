package selfcheck

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
)

const (
	// numbers is how many of 65,536 places are chosen, by two of their bytes. All keys of a number have one checker.
	numbers = 65
	// tellEvery is how often a server reports its notes, in a ring of up to manyProcesses. The checker of a lot that is in
	// use gets a message at least once in idleEvery tellings, so that the server hears of its turns.
	tellEvery     = time.Second
	idleEvery     = 10
	manyProcesses = 50
	// maxAnswers and maxNotes are how many notes a process takes between two tellings: first it leaves out answers, then
	// versions that it gives, too.
	maxAnswers = 1000
	maxNotes   = 4000
	// maxAge is how old a note may be that is told. It is far below the time after which a delete is forgotten.
	maxAge = 30 * time.Second
	// lookAgain is how often a process looks up where the checker of a number is, in tellings; lookSoon is how soon it
	// does if the checker does not answer.
	lookAgain   = numbers
	lookSoon    = 3
	lookTimeout = time.Second
	// A lot is in use for usedFor tellings after a note. Otherwise the server neither looks up nor calls its checker. After a
	// recovery, all lots are in use for recoveryFor tellings, so that a checker that was unreachable hears of it too.
	usedFor     = 6 * idleEvery
	recoveryFor = 3600
	// maxHeard is how many turns of a checker are remembered: operations that began before know of none.
	maxHeard = 16
)

// Options are what a Teller needs of its process. All must be set but All.
type Options struct {
	Addr, Version string
	Origin        uint64                                                // of the versions that the process gives
	All           bool                                                  // all keys are chosen
	Secret        func() []byte                                         // what keys and values are hashed with, the same in the whole ring
	Newest        func() uint64                                         // time of the newest version that the process has given or seen
	Processes     func() int                                            // in the ring, as far as is known
	Owner         func(ctx context.Context, id ring.ID) (string, error) // address of the process that owns a place
	Neighbors     func() []string                                       // addresses of servers that this one calls anyway
	Send          func(ctx context.Context, addr string, m *chordv1.TellRequest) (*chordv1.TellResponse, error)
}

// Teller notes what a process answers, and the versions that it gives, and tells that to the checkers.
type Teller struct {
	o      Options
	number uint64 // another one at each start
	turn   atomic.Uint64
	taken  atomic.Int64 // notes since the last telling

	recovered atomic.Uint64

	mu        sync.Mutex
	secret    []byte
	lots      [numbers]lot
	checkers  map[string]*listener // by address
	ticks     uint64
	announced uint64 // the value of recovered for which the lots were last put in use
	newest    uint64 // version at the last tick
	drill     drill
}

// lot is what there is to tell of the keys of a number.
type lot struct {
	notes     []*chordv1.AnswerNote
	telling   bool             // some of them are under way
	since     uint64           // all versions that are newer are told to the checker; 0: it may miss some
	removed   uint64           // no newer version has left notes; another checker can be told everything from here on
	addr      string           // of the checker; empty: not known yet
	look      uint64           // tick at which it is looked up again
	usedUntil uint64           // tick
	active    bool             // it is in use, and addr is recent
	latest    *chordv1.LotTurn // see turns.go; may be nil
}

// listener is a checker as a Teller sees it.
type listener struct {
	number    uint64
	heard     []moment // the latest turns, the oldest first
	told      uint64   // tick of the last telling
	answered  uint64   // tick of the last telling that succeeded
	telling   bool     // one is under way
	recovered uint64   // that it has heard of
	found     uint64   // wrong answers that this process has made up, and that it has found
}

// moment is a turn of a checker, and the own turn at which it was heard.
type moment struct{ own, theirs uint64 }

// NewTeller returns a Teller that has noted nothing.
func NewTeller(o Options) *Teller {
	return &Teller{o: o, number: rand.Uint64() | 1, checkers: map[string]*listener{}}
}

// Notes returns what a process is to note.
func (t *Teller) Notes() *node.Notes {
	return &node.Notes{
		Chosen: func(id ring.ID) bool { return t.o.All || chosen(id) < numbers },
		Turn:   func() uint64 { return t.turn.Add(1) },
		Note:   t.note,
	}
}

// chosen returns the bytes by which a place is chosen. They are the same for all keys with one {tag}.
func chosen(id ring.ID) uint16 { return binary.BigEndian.Uint16(id[4:]) }

// recoveryWait is how long all checkers are tried to be told of a recovery before it begins.
const recoveryWait = 3 * time.Second

// Recovering says that the process is about to give up copies that may have had the last writes of keys: what was seen
// of these may be gone. All checkers hear of it before that, if they answer.
func (t *Teller) Recovering(ctx context.Context) {
	t.recovered.Add(1)
	ctx, cancel := context.WithTimeout(ctx, recoveryWait)
	defer cancel()
	for ctx.Err() == nil && !t.knowRecovery() {
		t.look(ctx)
		var calls sync.WaitGroup
		t.tell(ctx, &calls)
		calls.Wait()
		select {
		case <-time.After(recoveryWait / 20): // another message was under way
		case <-ctx.Done():
		}
	}
}

// knowRecovery reports whether the checkers of all numbers have heard of the last recovery.
func (t *Teller) knowRecovery() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for i := range t.lots {
		if c := t.checkers[t.lots[i].addr]; !t.lots[i].active || c == nil || c.recovered != t.recovered.Load() {
			return false
		}
	}
	return true
}

func (t *Teller) note(n node.Note) {
	switch taken := t.taken.Add(1); {
	case taken > maxNotes:
		return // tell sees to it that the checkers hear of that
	case taken > maxAnswers && n.Kind == node.NoteSeen:
		return
	}
	t.mu.Lock()
	secret := t.key()
	t.mu.Unlock()
	m := &chordv1.AnswerNote{
		Key: hash(secret, n.Key), Kind: uint32(n.Kind), Begin: n.Begin, End: n.End, Time: n.Version.Time, Origin: n.Version.Origin,
		FoundTime: n.Found.Time, FoundOrigin: n.Found.Origin, Gone: n.Gone, AtMs: time.Now().UnixMilli(),
	}
	if n.Value != nil {
		m.Value = hash(secret, n.Value) | 1
	}
	if n.Request != (node.RequestID{}) {
		m.Request = hash(secret, n.Request[:]) | 1
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	l := &t.lots[chosen(n.Place)%numbers]
	l.notes = append(l.notes, m)
	l.usedUntil = max(l.usedUntil, t.ticks+usedFor)
}

// key returns what keys and values are hashed with. The caller holds mu.
func (t *Teller) key() []byte {
	if t.secret == nil {
		t.secret = t.o.Secret()
	}
	return t.secret
}

// hash returns what stands for a key or a value in a note.
func hash(secret, b []byte) uint64 {
	h := sha256.New()
	h.Write(secret)
	h.Write(b)
	return binary.BigEndian.Uint64(h.Sum(nil))
}

// HistoryName returns the name of the file that a wrong answer on the key leaves.
func (t *Teller) HistoryName(key []byte) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return historyName(hash(t.key(), key))
}

// Missed returns how many of the wrong answers that the process has made up were not found, since one was.
func (t *Teller) Missed() uint32 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.drill.missed
}

// Run tells the checkers what the process has noted, until ctx ends.
func (t *Teller) Run(ctx context.Context) {
	var calls sync.WaitGroup
	defer calls.Wait()
	for round := 0; ; round++ {
		select {
		case <-time.After(pace(t.o.Processes())):
		case <-ctx.Done():
			return
		}
		if round%askEvery == 0 {
			calls.Go(func() { t.askNeighbor(ctx, round/askEvery) })
		}
		t.look(ctx)
		t.tell(ctx, &calls)
	}
}

// tell sends the checkers what there is to tell.
func (t *Teller) tell(ctx context.Context, calls *sync.WaitGroup) {
	for addr, m := range t.messages() {
		calls.Go(func() {
			answer, err := t.o.Send(ctx, addr, m)
			t.told(addr, m, answer, err)
		})
	}
}

// pace returns how long a process waits between two tellings: longer among many, so that a checker does not get more
// and more messages, but not so long that notes get too old.
func pace(processes int) time.Duration {
	return min(tellEvery*time.Duration(max(manyProcesses, processes))/manyProcesses, maxAge/3)
}

// look decides which lots are in use, and finds out where their checkers are.
func (t *Teller) look(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, lookTimeout)
	defer cancel()
	var lookups sync.WaitGroup
	for _, number := range t.dueLots() {
		lookups.Go(func() {
			addr, err := t.o.Owner(ctx, placeOf(number))
			if err != nil {
				return // the next telling tries again
			}
			t.mu.Lock()
			defer t.mu.Unlock()
			l := &t.lots[number]
			l.active, l.look = true, t.ticks+lookAgain/2+rand.Uint64N(lookAgain)
			if l.addr != addr {
				l.addr, l.since = addr, l.removed
			}
		})
	}
	lookups.Wait()
}

// dueLots updates lot.active, and returns the numbers of the lots in use whose checker must be looked up.
func (t *Teller) dueLots() (due []int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	recovered := t.recovered.Load()
	for number := range t.lots {
		l := &t.lots[number]
		if recovered != t.announced {
			l.usedUntil = t.ticks + recoveryFor
		}
		switch {
		case t.ticks >= l.usedUntil && l != t.drill.lot:
			l.active = false
		case !l.active || t.ticks >= l.look:
			due = append(due, number)
		}
	}
	t.announced = recovered
	return due
}

// placeOf returns the place whose owner checks the keys of a number.
func placeOf(number int) ring.ID { return ring.Hash(fmt.Appendf(nil, "checker %d", number)) }

// messages returns what there is to tell now, by the checkers' addresses.
func (t *Teller) messages() map[string]*chordv1.TellRequest {
	t.mu.Lock()
	defer t.mu.Unlock()
	until := t.newest
	t.newest = t.o.Newest()
	t.ticks++
	if t.taken.Swap(0) > maxNotes || until == 0 { // notes were dropped, or the versions of an earlier run are unknown
		newest := t.o.Newest()
		for i := range t.lots {
			t.lots[i].since, t.lots[i].removed = newest, newest
		}
	}
	t.forgetCheckers()
	t.drill.step(t)
	all := map[string]*chordv1.TellRequest{}
	for number := range t.lots {
		l := &t.lots[number]
		l.forgetOld()
		if !l.active {
			continue
		}
		if c := t.listener(l.addr); !l.telling && !c.telling {
			if all[l.addr] == nil {
				all[l.addr] = &chordv1.TellRequest{
					Process: t.number, Addr: t.o.Addr, Version: t.o.Version, Origin: t.o.Origin, Recovered: t.recovered.Load(),
					Checker: c.number, Secret: uint32(hash(t.key(), nil)),
				}
			}
			all[l.addr].Lots = append(all[l.addr].Lots, &chordv1.Lot{Number: uint32(number), Since: l.since, Until: until, Notes: l.notes})
		}
	}
	maps.DeleteFunc(all, func(addr string, m *chordv1.TellRequest) bool {
		news := slices.ContainsFunc(m.GetLots(), func(l *chordv1.Lot) bool { return len(l.GetNotes()) > 0 })
		c := t.checkers[addr]
		return !news && c.recovered == m.GetRecovered() && t.ticks-c.told < idleEvery
	})
	for addr, m := range all {
		c := t.checkers[addr]
		c.telling, c.told = true, t.ticks
		for _, lot := range m.GetLots() {
			t.lots[lot.GetNumber()].telling = true
			for _, n := range lot.GetNotes() {
				n.After = c.heardBefore(n.GetBegin())
			}
		}
	}
	return all
}

// forgetCheckers frees the state of the checkers that no lot refers to. The caller holds mu.
func (t *Teller) forgetCheckers() {
	needed := make(map[string]bool, len(t.checkers))
	for i := range t.lots {
		needed[t.lots[i].addr], needed[t.lots[i].latest.GetAddr()] = true, true
	}
	maps.DeleteFunc(t.checkers, func(addr string, c *listener) bool { return !c.telling && !needed[addr] })
}

// forgetOld drops notes that have not been told for too long.
func (l *lot) forgetOld() {
	if !l.telling && len(l.notes) > 0 && (len(l.notes) > maxNotes || time.Since(time.UnixMilli(l.notes[0].GetAtMs())).Abs() > maxAge) {
		l.remove(len(l.notes))
		l.since = l.removed
	}
}

// remove removes the first n notes.
func (l *lot) remove(n int) {
	for _, note := range l.notes[:n] {
		if note.GetKind() != uint32(node.NoteSeen) && !note.GetDrill() {
			l.removed = max(l.removed, note.GetTime())
		}
	}
	l.notes = slices.Clone(l.notes[n:])
}

// told takes in the answer to a message.
func (t *Teller) told(addr string, m *chordv1.TellRequest, answer *chordv1.TellResponse, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	c := t.checkers[addr]
	c.telling = false
	if err == nil { // first, because a new checker has received this message, but none before
		c.recovered, c.found, c.answered = m.GetRecovered(), answer.GetFound(), c.told
		t.hear(addr, answer.GetChecker(), answer.GetTurn())
	}
	for _, sent := range m.GetLots() {
		l := &t.lots[sent.GetNumber()]
		l.telling = false
		if err != nil && l.addr == addr {
			l.look = min(l.look, t.ticks+lookSoon) // it may be somebody else by now
			continue
		}
		l.recordTurn(addr, sent, answer)
		l.remove(len(sent.GetNotes()))
		if l.addr != addr {
			l.since = l.removed
		}
	}
}

// hear records that the checker at addr has reached a turn. The caller holds mu.
func (t *Teller) hear(addr string, checker, turn uint64) {
	c := t.listener(addr)
	if c.number != checker {
		c.number, c.heard = checker, nil
		for i := range t.lots {
			if t.lots[i].addr == addr {
				t.lots[i].since = t.lots[i].removed
			}
		}
	}
	if len(c.heard) == 0 || turn > c.heard[len(c.heard)-1].theirs {
		c.heard = append(c.heard[max(0, len(c.heard)+1-maxHeard):], moment{own: t.turn.Add(1), theirs: turn})
	}
}

// listener returns what is known of the checker at an address.
func (t *Teller) listener(addr string) *listener {
	c := t.checkers[addr]
	if c == nil {
		c = new(listener)
		t.checkers[addr] = c
	}
	return c
}

// heardBefore returns the last turn of the checker that the process had heard of at an own turn.
func (c *listener) heardBefore(own uint64) uint64 {
	for _, m := range slices.Backward(c.heard) {
		if m.own < own {
			return m.theirs
		}
	}
	return 0
}
