package selfcheck

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chordkv/chord/internal/observe/proof"
	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
)

// house is a ring as far as tellers and checkers see it: process i checks the numbers that leave the rest i.
type house struct {
	*testing.T
	all    []*member
	secret string
	newest atomic.Uint64
	mute   atomic.Pointer[member] // what it tells is lost
}

type member struct {
	*Teller
	check    atomic.Pointer[Check]
	calledBy sync.Map // of *member
	addr     string
	dir      string
	took     *node.Notes
	end      func()
}

// inHouse runs f with n processes, in a bubble with a time of its own.
func inHouse(t *testing.T, n int, f func(h *house)) {
	dirs := make([]string, n)
	for i := range dirs {
		dirs[i] = t.TempDir()
	}
	raced.Bubble(t, func(t *testing.T) {
		h := &house{T: t, secret: "secret"}
		h.newest.Store(1000)
		for i := range n {
			h.all = append(h.all, &member{addr: fmt.Sprint("process ", i), dir: filepath.Join(dirs[i], "wrong")})
		}
		for i := range h.all {
			h.start(i)
		}
		defer func() {
			for _, m := range h.all {
				m.end()
			}
		}()
		time.Sleep(2 * drillSoon * time.Second) // until the first drills have begun
		f(h)
	})
}

func (h *house) size() int { return len(h.all) }

func (h *house) start(i int) {
	m := h.all[i]
	ctx, cancel := context.WithCancel(h.Context())
	secret := h.secret
	c := NewChecker(m.dir, h.size, time.Hour)
	m.Teller = NewTeller(Options{
		Addr: m.addr, Origin: uint64(i + 1), All: true, Processes: h.size,
		Secret: func() []byte { return []byte(secret) }, Newest: h.newest.Load,
		Owner: func(_ context.Context, id ring.ID) (string, error) {
			return h.all[int(id[0])%len(h.all)].addr, nil
		},
		Neighbors: func() []string { return []string{h.all[(i+1)%len(h.all)].addr, h.all[(7*i+3)%len(h.all)].addr} },
		Send: func(_ context.Context, addr string, request *chordv1.TellRequest) (*chordv1.TellResponse, error) {
			for _, to := range h.all {
				if to.addr == addr && h.mute.Load() != m {
					to.calledBy.Store(m, true)
					return to.check.Load().Tell(request), nil
				}
			}
			return nil, errors.New("lost")
		},
	})
	m.check.Store(&Check{Teller: m.Teller, Checker: c})
	m.took = m.Notes()
	var tasks sync.WaitGroup
	tasks.Go(func() { m.Teller.Run(ctx) })
	tasks.Go(func() {
		c.Run(ctx, func(context.Context, []string) []proof.Event { return []proof.Event{{Addr: m.addr, What: "was there"}} })
	})
	m.end = func() {
		cancel()
		tasks.Wait()
	}
}

// write has process i give a version to a write of a key, and acknowledge it.
func (h *house) write(i int, key, value string) node.Version {
	notes := h.all[i].took
	n := node.Note{Place: ring.Hash([]byte(key)), Key: []byte(key), Begin: notes.Turn(), Kind: node.NoteGiven, Value: []byte(value)}
	n.Version = node.Version{Time: h.newest.Add(1), Origin: uint64(i + 1)}
	notes.Note(n)
	n.Kind, n.Begin, n.Value, n.End = node.NoteSeen, 0, nil, notes.Turn()
	notes.Note(n)
	return n.Version
}

// read has process i answer with a version; the zero one is none.
func (h *house) read(i int, key, value string, v node.Version) {
	notes := h.all[i].took
	n := node.Note{Place: ring.Hash([]byte(key)), Key: []byte(key), Begin: notes.Turn(), Version: v, Gone: v.IsZero()}
	if !v.IsZero() {
		n.Value = []byte(value)
	}
	n.End = notes.Turn()
	notes.Note(n)
}

// found returns the rules that are broken, as the processes know of them, and fails if drills were missed.
func (h *house) found() (rules []string) {
	time.Sleep(4 * judgeEvery * tellEvery)
	synctest.Wait()
	for _, m := range h.all {
		if n := m.Missed(); n > 0 {
			h.Errorf("%s has missed %d drills", m.addr, n)
		}
		for _, w := range m.check.Load().Status().GetLatest() {
			rules = append(rules, w.GetRule()+" at "+w.GetAddr())
		}
	}
	return rules
}

func (h *house) want(rules ...string) {
	h.Helper()
	if got := h.found(); fmt.Sprint(got) != fmt.Sprint(rules) {
		h.Errorf("got %q, want %q", got, rules)
	}
}

// hear lets everybody tell, and hear of, the turns of all checkers.
func (h *house) hear() { time.Sleep(2 * idleEvery * time.Second) }

func TestWrongAnswers(t *testing.T) {
	for _, c := range []struct {
		name string
		do   func(h *house)
		want []string
	}{
		{"all is well", func(h *house) {
			for i := range 100 {
				v := h.write(i%3, "key", fmt.Sprint(i))
				time.Sleep(time.Second)
				h.read((i+1)%3, "key", fmt.Sprint(i), v)
			}
		}, nil},
		{"an old read elsewhere", func(h *house) {
			old := h.write(0, "key", "a")
			h.write(1, "key", "b")
			h.hear()
			h.read(2, "key", "a", old)
		}, []string{"back at process 2"}},
		{"an old read at once, which may have begun before", func(h *house) {
			old := h.write(0, "key", "a")
			h.write(1, "key", "b")
			h.read(2, "key", "a", old)
		}, nil},
		{"a write that is gone", func(h *house) {
			h.write(0, "key", "a")
			h.hear()
			h.read(1, "key", "", node.Version{})
		}, []string{"back at process 1"}},
		{"a value from nowhere", func(h *house) {
			h.write(0, "key", "a")
			h.hear()
			v := node.Version{Time: h.newest.Add(1), Origin: 1}
			h.hear()
			h.read(1, "key", "b", v)
			h.hear()
		}, []string{"nowhere at process 1"}},
		{"a value from nowhere that names an idle server", func(h *house) {
			h.write(0, "key", "a")
			time.Sleep(2 * silentFor)
			v := node.Version{Time: h.newest.Add(1), Origin: 3}
			h.read(1, "key", "b", v)
			h.hear()
		}, []string{"nowhere at process 1"}},
		{"a value from nowhere that is older than the first write of the server that it names", func(h *house) {
			h.write(0, "key", "a")
			h.hear()
			v := node.Version{Time: h.newest.Add(1), Origin: 3}
			h.write(2, "key", "c")
			h.read(1, "key", "b", v)
			h.hear()
		}, []string{"nowhere at process 1"}},
		{"another value than was written", func(h *house) {
			h.read(1, "key", "b", h.write(0, "key", "a"))
		}, []string{"nowhere at process 1"}},
		{"a key that was deleted before anybody noted it, and forgotten", func(h *house) {
			h.write(0, "key", "a")
			time.Sleep(40 * time.Minute)
			h.read(1, "key", "", node.Version{})
		}, nil},
		{"an old read after a long time", func(h *house) {
			old := h.write(0, "key", "a")
			h.write(1, "key", "b")
			time.Sleep(testtier.Pick(10*time.Minute, 3*time.Hour))
			h.read(2, "key", "a", old)
		}, []string{"back at process 2"}},
		{"lost copies that an operator has given up", func(h *house) {
			old := h.write(0, "key", "a")
			h.write(1, "key", "b")
			h.hear()
			h.all[0].Recovering(h.Context())
			h.read(2, "key", "a", old)
		}, nil},
		{"lost copies that a process gives up as soon as it is back", func(h *house) {
			var olds []node.Version
			for i := range 30 {
				olds = append(olds, h.write(0, fmt.Sprint("key", i), "a"))
				h.write(1, fmt.Sprint("key", i), "b")
			}
			h.hear()
			h.all[0].end()
			h.start(0)
			h.all[0].Recovering(h.Context())
			for i, old := range olds {
				h.read(2, fmt.Sprint("key", i), "a", old)
			}
		}, nil},
		{"an old read long after a recovery", func(h *house) {
			h.all[0].Recovering(h.Context())
			time.Sleep(recoveryFor*tellEvery + 2*silentFor)
			old := h.write(0, "key", "a")
			h.write(0, "key", "b")
			h.hear()
			h.read(2, "key", "a", old)
		}, []string{"back at process 2"}},
		{"a checker that begins anew", func(h *house) {
			for i := range h.all {
				old := h.write(0, "key", "a")
				h.hear()
				h.all[i].end()
				h.start(i)
				h.read((i+1)%3, "key", "a", old)
				h.hear()
				h.read((i+2)%3, "key", "a", old)
			}
		}, nil},
		{"messages that are lost", func(h *house) {
			time.Sleep(drillWaits * time.Second) // the first drill is over, or it could be missed with them
			h.mute.Store(h.all[0])
			v := h.write(0, "key", "a")
			time.Sleep(time.Minute) // the process forgets the note
			h.mute.Store(nil)
			h.read(1, "key", "a", v)
			h.hear()
			h.read(2, "key", "a", v)
		}, nil},
		{"a secret that is replaced", func(h *house) {
			h.secret = "another secret"
			h.all[1].end()
			h.start(1)
			h.hear()
			v := h.write(0, "key", "a")
			h.hear()
			h.read(1, "key", "a", v)
			h.hear()
		}, nil},
		{"more than a process notes", func(h *house) {
			var v node.Version
			for i := range 2 * maxNotes {
				v = h.write(0, fmt.Sprint("key", i%100), "a")
			}
			h.hear()
			h.read(1, "key99", "a", v)
			h.hear()
		}, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			inHouse(t, 3, func(h *house) {
				c.do(h)
				h.want(c.want...)
			})
		})
	}
}

// A new ring has no versions yet. That does not keep its checkers from finding a value that came from nowhere.
func TestNewRing(t *testing.T) {
	inHouse(t, 1, func(h *house) {
		h.newest.Store(0)
		h.all[0].end()
		h.start(0)
		time.Sleep(3 * drillSoon * time.Second)
		h.newest.Store(1000)
		h.write(0, "key", "a")
		h.hear()
		v := node.Version{Time: h.newest.Add(1), Origin: 1}
		h.hear()
		h.read(0, "key", "b", v)
		h.hear()
		h.want("nowhere at process 0")
	})
}

// A wrong answer leaves a file that can be judged again. Whoever removes it has dealt with it.
func TestHistoryFile(t *testing.T) {
	inHouse(t, 3, func(h *house) {
		old := h.write(0, "key", "a")
		h.write(1, "key", "b")
		h.hear()
		h.read(2, "key", "a", old)
		h.want("back at process 2")
		for i := range h.all { // who starts again finds its files
			h.all[i].end()
			h.start(i)
		}
		h.want("back at process 2")
		for _, m := range h.all {
			for _, w := range m.check.Load().Status().GetLatest() {
				text, err := os.ReadFile(w.GetFile())
				if err != nil {
					t.Fatal(err)
				}
				history, err := proof.ParseHistory(text)
				if err != nil {
					t.Fatal(err)
				}
				if wrong := history.Judge(); wrong == nil || wrong.Rule != proof.Back || len(history.Happened) != 1 || len(history.Processes) != 3 {
					t.Errorf("judged again: %+v, of %s", wrong, text)
				}
				if name := h.all[0].HistoryName([]byte("key")); name != filepath.Base(w.GetFile()) {
					t.Errorf("the file is %s, and lookup says %s", w.GetFile(), name)
				}
				if err := os.Remove(w.GetFile()); err != nil {
					t.Fatal(err)
				}
			}
		}
		h.want()
	})
}

// A checker that does not judge is noticed.
func TestDrill(t *testing.T) {
	inHouse(t, 1, func(h *house) {
		h.found()
		h.all[0].check.Store(&Check{Teller: h.all[0].Teller, Checker: NewChecker(h.all[0].dir, h.size, time.Hour)}) // that nobody runs
		time.Sleep(3 * drillEvery * time.Second)
		if n := h.all[0].Missed(); n < 2 {
			t.Errorf("%d drills were missed, want at least 2", n)
		}
	})
}

// Idle servers call only their neighbors, and yet the first stale read of each is found.
func TestIdleServers(t *testing.T) {
	const servers = 20
	inHouse(t, servers, func(h *house) {
		var olds []node.Version
		for i := range servers {
			olds = append(olds, h.write(0, fmt.Sprint("key", i), "a"))
			h.write(1, fmt.Sprint("key", i), "b")
		}
		time.Sleep(2 * usedFor * tellEvery)
		for _, m := range h.all {
			m.calledBy.Clear()
		}
		time.Sleep(silentFor)
		for _, m := range h.all {
			callers := 0
			for range m.calledBy.Range {
				callers++
			}
			if callers > 2 {
				t.Errorf("%s is called by %d servers, want only its 2 neighbors", m.addr, callers)
			}
		}
		for i := range h.all { // only now, because a server may report its read at this very moment
			h.read(i, fmt.Sprint("key", i), "a", olds[i])
		}
		if got := h.found(); len(got) != servers {
			t.Errorf("got %q, want a violation at each server", got)
		}
	})
}

// The checker's question reaches the named server through other servers.
func TestIdleServersDenyVersions(t *testing.T) {
	const servers = 20
	inHouse(t, servers, func(h *house) {
		time.Sleep(2 * usedFor * tellEvery)
		for i := range servers {
			h.write(0, fmt.Sprint("key", i), "a")
		}
		h.hear()
		for i := range servers {
			h.read(1, fmt.Sprint("key", i), "b", node.Version{Time: h.newest.Add(1), Origin: uint64(i + 1)})
		}
		time.Sleep(time.Minute)
		if got := h.found(); len(got) != servers {
			t.Errorf("got %q, want a violation for each server", got)
		}
	})
}

// An idle server finds the current checker of a key before it reports on that key.
func TestIdleServerFindsMovedChecker(t *testing.T) {
	var told []string
	checker := "old"
	teller := NewTeller(Options{
		All: true, Processes: func() int { return numbers }, Secret: func() []byte { return nil }, Newest: func() uint64 { return 1 },
		Owner: func(context.Context, ring.ID) (string, error) { return checker, nil },
		Send: func(_ context.Context, addr string, _ *chordv1.TellRequest) (*chordv1.TellResponse, error) {
			told = append(told, addr)
			return &chordv1.TellResponse{Checker: 1}, nil
		},
	})
	run := func(tellings int) {
		told = nil
		for range tellings {
			var calls sync.WaitGroup
			teller.look(t.Context())
			teller.tell(t.Context(), &calls)
			calls.Wait()
		}
	}
	teller.note(node.Note{})
	run(usedFor + 1)
	checker = "new"
	teller.note(node.Note{})
	if run(1); !slices.Equal(told, []string{"new"}) {
		t.Errorf("the note went to %q, want the new checker", told)
	}
}
