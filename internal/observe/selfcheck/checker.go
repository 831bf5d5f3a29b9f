package selfcheck

import (
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/chordkv/chord/internal/observe/proof"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

const (
	// judgeEvery is how often a checker judges the keys of which there is news, in tellings. What does not fit together
	// the first time may only be told in another order than it happened, so it has to be the same the next time.
	judgeEvery = 2
	// restAfter is how long nobody uses a key until only its newest version is remembered.
	restAfter = time.Minute
	// maxKeys is how many keys a checker remembers.
	maxKeys = 1 << 13
	// deafFor is how long a checker takes no notes when lost copies were given up. By then nobody tells any more what was
	// seen before.
	deafFor = 2 * maxAge
	// silentFor is how long the state of a server is kept after the last message from it. Forgetting a server too
	// early can hide a wrong answer, but cannot cause a false alarm.
	silentFor = 10 * maxAge
)

// Checker brings together what processes have noted, and judges it.
type Checker struct {
	files     *files
	processes func() int    // in the ring, as far as is known
	remember  time.Duration // for how long at least nobody forgets a delete; 0: for ever

	mu        sync.Mutex
	number    uint64 // another one whenever it forgets everything
	turn      uint64
	newest    uint64 // version of which somebody has told
	deafUntil time.Time
	recovered map[uint64]uint64    // TellRequest.recovered, by process
	heard     map[uint64]time.Time // the last message, by process
	tellers   map[uint64]*teller
	told      map[source]span
	keys      map[uint64]*key
	questions map[question]time.Time // when each was last raised
	answers   uint64                 // that are judged
	wrong     uint64
}

// teller is a process that has told something.
type teller struct {
	proof.Process
	found uint64 // wrong answers that it has made up
}

// source gives versions to the keys of a number. During the replacement of a secret a key can have two hashes; by each,
// only a part of the processes tells of it.
type source struct {
	number, secret uint32
	origin         uint64
}

// span is from which version on, and up to which one, a source has told everything: one between them of which it has
// told nothing was never given.
type span struct {
	since, until uint64
	process      uint64 // that has told it
}

// key is what is known of a key.
type key struct {
	proof.Book
	before  uint64 // what was reported up to this version time is not known any more
	heard   time.Time
	answers uint64 // that are not judged yet
	drill   bool   // it is made up
	news    bool   // there is something to judge
	rests   bool   // only its newest version is remembered
	doubted bool   // it did not fit together the last time
}

// NewChecker returns a Checker that knows nothing. It writes files about wrong answers to a directory. remember is how
// long at least a delete is remembered in the ring, 0 for ever.
func NewChecker(dir string, processes func() int, remember time.Duration) *Checker {
	c := &Checker{files: newFiles(dir), processes: processes, remember: remember, recovered: map[uint64]uint64{}, heard: map[uint64]time.Time{}}
	c.forget()
	return c
}

// forget begins anew. The caller holds mu.
func (c *Checker) forget() {
	c.number, c.turn, c.newest = rand.Uint64()|1, 0, 0
	c.tellers, c.told, c.keys = map[uint64]*teller{}, map[source]span{}, map[uint64]*key{}
	c.questions = map[question]time.Time{}
}

// Tell is CheckService.Tell.
func (c *Checker) Tell(m *chordv1.TellRequest) *chordv1.TellResponse {
	now := time.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.heard[m.GetProcess()] = now
	if m.GetRecovered() > c.recovered[m.GetProcess()] {
		c.recovered[m.GetProcess()] = m.GetRecovered()
		c.forget()
		c.deafUntil = now.Add(deafFor)
	}
	if now.Before(c.deafUntil) {
		return &chordv1.TellResponse{}
	}
	t := c.tellers[m.GetProcess()]
	if t == nil {
		t = &teller{Process: proof.Process{Number: m.GetProcess(), Addr: m.GetAddr(), Version: m.GetVersion()}}
		c.tellers[m.GetProcess()] = t
	}
	c.turn++
	known, newest := m.GetChecker() == c.number, c.newest
	for _, lot := range m.GetLots() {
		if lot.GetNumber() >= numbers {
			continue // nobody tells that
		}
		from := source{lot.GetNumber(), m.GetSecret(), m.GetOrigin()}
		for _, n := range lot.GetNotes()[:min(len(lot.GetNotes()), maxNotes)] {
			note := noteOf(m.GetProcess(), n)
			if note.Before = c.turn; !known {
				note.After = 0 // it is a turn of an earlier checker
			}
			c.take(from, n.GetKey(), note, n.GetDrill(), now)
			if !n.GetDrill() {
				newest = max(newest, n.GetTime())
			}
		}
		delete(c.told, from)
		if known && lot.GetSince() != 0 {
			c.told[from] = span{lot.GetSince(), lot.GetUntil(), m.GetProcess()}
		}
		newest = max(newest, lot.GetUntil())
	}
	c.newest = newest
	return &chordv1.TellResponse{Checker: c.number, Turn: c.turn, Found: t.found, Unexplained: c.unexplained(m.GetLots())}
}

func noteOf(process uint64, n *chordv1.AnswerNote) proof.Note {
	return proof.Note{
		Process: process, Begin: n.GetBegin(), End: n.GetEnd(), After: n.GetAfter(), Kind: proof.Kind(n.GetKind()),
		Version: proof.Version{Time: n.GetTime(), Origin: n.GetOrigin()}, Found: proof.Version{Time: n.GetFoundTime(), Origin: n.GetFoundOrigin()},
		Gone: n.GetGone(), Value: n.GetValue(), Request: n.GetRequest(), At: time.Duration(n.GetAtMs()) * time.Millisecond,
	}
}

// take adds a note to those of its key, unless there are too many keys.
func (c *Checker) take(from source, name uint64, n proof.Note, drill bool, now time.Time) {
	k := c.keys[name]
	if k == nil {
		if len(c.keys) >= maxKeys && !drill {
			return
		}
		k = &key{before: c.newest, heard: now, drill: drill}
		k.Told = func(v proof.Version) bool {
			s := c.told[source{from.number, from.secret, v.Origin}]
			return max(s.since, k.before) < v.Time && v.Time <= s.until
		}
		c.keys[name] = k
	}
	// A delete that nobody has told of shows as long as it is remembered. Half of that time is left for late messages.
	if c.remember > 0 && node.Elapsed(k.heard, now) > c.remember/2-2*maxAge {
		k.MayBeGone()
	}
	if k.Note(n); n.Kind == proof.Seen && !drill {
		k.answers++
	}
	if !drill {
		c.updateQuestions(question{source{from.number, from.secret, n.Version.Origin}, name, n.Version.Time}, k, &n, now)
	}
	k.heard, k.news, k.rests = now, true, false
}

// Run judges what the checker is told, and writes down what is wrong, until ctx ends. happened returns what some
// processes have noticed of the ring lately.
func (c *Checker) Run(ctx context.Context, happened func(ctx context.Context, addrs []string) []proof.Event) {
	for {
		select {
		case <-time.After(judgeEvery * pace(c.processes())):
		case <-ctx.Done():
			return
		}
		found := c.judge(time.Now())
		maps.DeleteFunc(found, func(name uint64, _ *proof.History) bool { return !c.files.wants(name) })
		var events []proof.Event
		if len(found) > 0 {
			events = happened(ctx, addrsOf(found))
		}
		for name, h := range found {
			h.Happened = events
			c.files.write(name, h)
		}
		c.files.look()
	}
}

// judge returns the histories of keys of which an answer was wrong. These keys begin anew.
func (c *Checker) judge(now time.Time) map[uint64]*proof.History {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closeQuestions(now)
	var found map[uint64]*proof.History
	for name, k := range c.keys {
		if !k.news {
			if !k.rests && now.Sub(k.heard) > restAfter {
				k.Rest()
				k.rests = true
			}
			continue
		}
		wrong := k.Check()
		if wrong != nil && !k.doubted {
			k.doubted = true
			continue
		}
		c.answers += k.answers
		k.answers, k.news, k.doubted = 0, false, false
		if wrong == nil {
			k.Trim()
			continue
		}
		delete(c.keys, name)
		if t := c.tellers[wrong.B.Process]; k.drill && t != nil {
			t.found++
		} else if !k.drill {
			c.wrong++
			if found == nil {
				found = map[uint64]*proof.History{}
			}
			found[name] = c.history(wrong, k, now)
		}
	}
	if len(c.keys) > maxKeys*3/4 { // those go of which there was no news since the last time
		maps.DeleteFunc(c.keys, func(_ uint64, k *key) bool { return !k.news && now.Sub(k.heard) > judgeEvery*tellEvery })
	}
	if len(c.tellers) > maxKeys { // of processes that have started again and again
		clear(c.tellers)
	}
	c.forgetSilent(now)
	return found
}

// forgetSilent frees the state of the servers that have left, restarted or become idle. It keeps their rare
// recoveries, which would otherwise count again with an idle server's next message. The caller holds mu.
func (c *Checker) forgetSilent(now time.Time) {
	for process, last := range c.heard {
		if now.Sub(last) > silentFor {
			delete(c.heard, process)
			delete(c.tellers, process)
			maps.DeleteFunc(c.told, func(_ source, s span) bool { return s.process == process })
		}
	}
}

// addrsOf returns the addresses of all processes that histories are about.
func addrsOf(found map[uint64]*proof.History) (addrs []string) {
	for _, h := range found {
		for _, p := range h.Processes {
			addrs = append(addrs, p.Addr)
		}
	}
	slices.Sort(addrs)
	return slices.Compact(addrs)
}

// history returns what to write down of a key.
func (c *Checker) history(wrong *proof.Wrong, k *key, now time.Time) *proof.History {
	h := proof.NewHistory(wrong, k.Notes(), k.IsTold)
	h.Written = now.UTC()
	for _, n := range h.Notes {
		known := slices.ContainsFunc(h.Processes, func(p proof.Process) bool { return p.Number == n.Process })
		if t := c.tellers[n.Process]; t != nil && !known {
			h.Processes = append(h.Processes, t.Process)
		}
	}
	return &h
}

// Status says what the checker has found out so far.
func (c *Checker) Status() *chordv1.CheckStatus {
	c.mu.Lock()
	defer c.mu.Unlock()
	return &chordv1.CheckStatus{Answers: c.answers, Keys: uint64(len(c.keys)), Wrong: c.wrong, Latest: c.files.latest()}
}
