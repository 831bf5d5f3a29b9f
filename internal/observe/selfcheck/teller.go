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
	// tellEvery is how often a process tells what it has noted, in a ring of up to manyProcesses. If it has noted nothing,
	// it does so once in idleEvery times, to hear of the checkers' turns.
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
	lookAgain = numbers
	lookSoon  = 3
	// A server is dormant when it has noted nothing for dormantAfter tellings. It then sends fewer empty messages (see
	// emptyEvery), and postpones each routine lookup by up to lookDormant tellings.
	dormantAfter = 20
	lookDormant  = 3 * lookAgain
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
	Send          func(ctx context.Context, addr string, m *chordv1.TellRequest) (*chordv1.TellResponse, error)
}

// Teller notes what a process answers, and the versions that it gives, and tells that to the checkers.
type Teller struct {
	o      Options
	number uint64 // another one at each start
	turn   atomic.Uint64
	taken  atomic.Int64 // notes since the last telling

	recovered atomic.Uint64

	mu       sync.Mutex
	secret   []byte
	lots     [numbers]lot
	checkers map[string]*listener // by address
	ticks    uint64
	noted    uint64 // tick of the last note
	newest   uint64 // version at the last tick
	drill    drill
}

// lot is what there is to tell of the keys of a number.
type lot struct {
	notes   []*chordv1.AnswerNote
	telling bool   // some of them are under way
	since   uint64 // all versions that are newer are told to the checker; 0: it may miss some
	addr    string // of the checker; empty: not known yet
	look    uint64 // tick at which it is looked up again
	failed  bool   // the checker has failed to respond since the last lookup
}

// listener is a checker as a Teller sees it.
type listener struct {
	number    uint64
	heard     []moment // the latest turns, the oldest first
	told      uint64   // tick of the last telling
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
		t.look(ctx, true)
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
		if c := t.checkers[t.lots[i].addr]; t.lots[i].addr == "" || c == nil || c.recovered != t.recovered.Load() {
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
	t.noted = t.ticks
}

// dormant reports whether the server has noted nothing lately. The caller holds mu.
func (t *Teller) dormant() bool { return t.ticks-t.noted >= dormantAfter }

// emptyEvery returns after how many tellings a checker gets a message without notes. A dormant server sends about one
// such message in two tellings, however many checkers there are, but calls each before it would be forgotten. The caller
// holds mu.
func (t *Teller) emptyEvery(c *listener) uint64 {
	if !t.dormant() || c == t.drill.at || len(c.heard) < 2 { // it takes two responses to set lot.since
		return idleEvery
	}
	return max(idleEvery, min(2*uint64(len(t.checkers)), uint64(silentFor/2/pace(t.o.Processes()))))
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
	for {
		select {
		case <-time.After(pace(t.o.Processes())):
		case <-ctx.Done():
			return
		}
		t.look(ctx, false)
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

// look finds out where the checkers are: of one number at a time, and at once of those that have something to tell, or
// of all.
func (t *Teller) look(ctx context.Context, all bool) {
	for number := range t.lots {
		t.mu.Lock()
		l := &t.lots[number]
		due := t.ticks >= l.look && (l.addr != "" || len(l.notes) > 0 || t.ticks%numbers == uint64(number))
		postponed := t.dormant() && !all && l.addr != "" && !l.failed && t.ticks < l.look+lookDormant
		wanted := due && !postponed || all && l.addr == ""
		t.mu.Unlock()
		if !wanted {
			continue
		}
		limited, cancel := context.WithTimeout(ctx, tellEvery)
		addr, err := t.o.Owner(limited, placeOf(number))
		cancel()
		if err != nil {
			return // the ring is busy with itself: another time
		}
		t.mu.Lock()
		l.failed = false
		if l.look = t.ticks + lookAgain/2 + rand.Uint64N(lookAgain); l.addr != addr {
			l.addr, l.since = addr, 0
		}
		t.mu.Unlock()
	}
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
	if t.taken.Swap(0) > maxNotes {
		for i := range t.lots {
			t.lots[i].since = 0
		}
	}
	maps.DeleteFunc(t.checkers, func(_ string, c *listener) bool {
		return !c.telling && t.ticks-c.told > uint64(silentFor/tellEvery)
	})
	t.drill.step(t)
	all := map[string]*chordv1.TellRequest{}
	for number := range t.lots {
		l := &t.lots[number]
		l.forgetOld()
		if c := t.listener(l.addr); l.addr != "" && !l.telling && !c.telling {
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
		return !news && c.recovered == m.GetRecovered() && t.ticks-c.told < t.emptyEvery(c)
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

// forgetOld drops notes that have not been told for too long.
func (l *lot) forgetOld() {
	if !l.telling && len(l.notes) > 0 && (len(l.notes) > maxNotes || time.Since(time.UnixMilli(l.notes[0].GetAtMs())).Abs() > maxAge) {
		l.notes, l.since = nil, 0
	}
}

// told takes in the answer to a message.
func (t *Teller) told(addr string, m *chordv1.TellRequest, answer *chordv1.TellResponse, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	c := t.checkers[addr]
	c.telling = false
	same := err == nil && answer.GetChecker() == m.GetChecker() && answer.GetChecker() != 0
	for _, sent := range m.GetLots() {
		l := &t.lots[sent.GetNumber()]
		l.telling = false
		if err != nil && l.addr == addr {
			l.look = min(l.look, t.ticks+lookSoon) // it may be somebody else by now
			l.failed = true
			continue
		}
		l.notes = slices.Clone(l.notes[len(sent.GetNotes()):])
		switch {
		case !same || l.addr != addr:
			l.since = 0
		case l.since == 0: // what gets a newer version from now on is noted later
			l.since = t.o.Newest()
		}
	}
	if err != nil {
		return
	}
	if !same {
		c.number, c.heard = answer.GetChecker(), nil
	}
	c.recovered = m.GetRecovered()
	c.found = answer.GetFound()
	c.heard = append(c.heard[max(0, len(c.heard)+1-maxHeard):], moment{own: t.turn.Add(1), theirs: answer.GetTurn()})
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
