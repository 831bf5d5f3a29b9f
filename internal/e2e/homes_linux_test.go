package e2e

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/cli"
)

var nightsFlag = flag.Int("homes.nights", 5, "number of nights in TestNightsAtHome")

const (
	// servingAfter is the time after an event from which every running peer must serve. It is also the silence after which
	// a peer is dropped.
	servingAfter = 30 * time.Second
	// judgedOperations is how many operations each peer must attempt then, at least.
	judgedOperations = 200
	// exchangedAfter is the time from which a laptop that has woken must serve what the relay had before.
	exchangedAfter = time.Minute
)

// homes is a ring of one reachable machine, and three laptops in two homes.
type homes struct {
	t       *testing.T
	rand    *rand.Rand
	net     *internet
	ledger  *ledger
	relay   *laptop
	quitter *laptop   // nil until a friend has quit
	laptops []*laptop // without the quitter
	all     []*laptop // the relay, and then the laptops

	busy sync.RWMutex // an audit excludes the clients

	judged, failed map[*laptop]int // operations, in all periods
}

// homeEvent is something that happens to one machine.
type homeEvent struct {
	who    *laptop
	leaves absence // empty: it comes back
	moves  bool    // it comes back in the other home
	judged bool    // the next event waits until the peers have shown that they serve

	clock    time.Duration // if not zero, it starts with a clock that is so far ahead, and gets its network in a later event
	connects bool          // it gets its network
	alone    bool          // it comes back while all other laptops are away, and must get what the relay has
}

// night is what sets one night apart.
type night struct {
	relayDown bool
	clock     time.Duration // one laptop starts offline, and its clock is so far ahead until the morning's audit has ended
	turns     bool          // two laptops wake in turn, and do not meet
}

// TestNightsAtHome runs the commands of docs/peer-to-peer.md as a few friends would. Each night, their laptops go away
// and return in random orders. In five nights, the only relay is down once, one clock is fast and one is slow, and twice
// at most one laptop is awake. One laptop changes homes, and one friend quits. From 30 s after each event, 99% of the plain
// operations must succeed on each running peer. Clients must read their own writes, and each morning, the page's promise
// must hold. The test needs real time, because it uses the kernel's NAT and TCP.
func TestNightsAtHome(t *testing.T) {
	if os.Getenv("CHORD_LONG") == "" {
		t.Skip("set CHORD_LONG=1; the stage turnover of .ci/run does")
	}
	fullTier(t)
	if _, err := faulty(); err != nil { // before a laptop waits for it
		t.Fatal(err)
	}
	h := startHomes(t)
	everybody := h.all
	nights := []night{{relayDown: true}, {clock: 2 * time.Hour}, {clock: -2 * time.Hour}, {turns: true}, {turns: true}}
	h.rand.Shuffle(len(nights), func(i, j int) { nights[i], nights[j] = nights[j], nights[i] })
	moveNight := h.rand.IntN(*nightsFlag)
	for i := range *nightsFlag {
		n := nights[i%len(nights)]
		t.Logf("night %d: %+v", i+1, n)
		if i == *nightsFlag/2 {
			h.quit(h.laptops[h.rand.IntN(len(h.laptops))])
		}
		for _, e := range h.plan(n, i == moveNight) {
			h.cause(e)
		}
		if last := i == *nightsFlag-1; n.clock == 0 {
			h.audit(last)
		} else {
			h.audit(last, "clock-off")
			h.correctClocks()
		}
	}
	for _, l := range everybody {
		t.Logf("%s: %d of %d judged operations have failed, and %d of %d updates of chunked values at any time",
			l.name, h.failed[l], h.judged[l], l.failedTransfers.Load(), l.transfers.Load())
	}
}

func startHomes(t *testing.T) *homes {
	h := &homes{
		t: t, rand: rand.New(rand.NewPCG(testSeed(t), 0)), net: newInternet(t, 3), ledger: newLedger(t, 2000, 12),
		judged: map[*laptop]int{}, failed: map[*laptop]int{},
	}
	byName := make(map[string]*laptop) // complete before the clients start
	h.ledger.atHome = func(peer string) bool { return byName[peer].listens() }
	add := func(name, namespace string, site int, args ...string) *laptop {
		l := &laptop{friend: newFriend(t, namespace), name: name, net: h.net, ledger: h.ledger, site: site, args: args}
		h.all, byName[name] = append(h.all, l), l
		t.Cleanup(func() {
			if log := l.log(); t.Failed() {
				t.Logf("end of the log of %s:\n%s", name, log[max(0, len(log)-4<<10):])
			}
		})
		return l
	}
	screen := openTerminal(t)
	h.relay = add("the relay", h.net.sites[0], 0, "--peer-to-peer", "--work-offline", "--listen", ":7400")
	h.relay.screen = screen.slave
	h.relay.boot()
	pasted, token := readJoinLine(t, screen)

	h.net.makeHome(1)
	h.net.makeHome(2)
	for i := range 3 { // The first two have the same private address.
		l := add(fmt.Sprint("laptop ", i+1), h.net.namespace(fmt.Sprint("laptop", i)), 1+i%2, strings.Fields(pasted)[2:]...)
		h.net.plug(l.namespace, l.site, 10+i/2)
		l.token = token
		l.boot()
		l.await(fmt.Sprint("acknowledged by ", i+2), "chord put hello world --consistency all")
	}
	h.laptops = h.all[1:]
	h.waitForDoctor()

	var clients sync.WaitGroup
	t.Cleanup(clients.Wait)
	for _, l := range h.all {
		run := func(meanPause time.Duration, step func(*localClient, *rand.Rand)) {
			r := rand.New(rand.NewPCG(h.rand.Uint64(), 0))
			clients.Go(func() { l.repeat(&h.busy, r, meanPause, step) })
		}
		for range 8 {
			run(250*time.Millisecond, l.update)
		}
		run(8*time.Second, l.updatePhoto)
	}
	h.judge(0)
	return h
}

// plan returns the events of one night.
func (h *homes) plan(n night, move bool) (events []homeEvent) {
	anyAbsence := func() absence { return []absence{asleep, interrupted, powerless}[h.rand.IntN(3)] }
	count := len(h.laptops)
	for _, i := range h.rand.Perm(count) {
		events = append(events, homeEvent{who: h.laptops[i], leaves: anyAbsence()})
	}
	for _, i := range h.rand.Perm(count) {
		events = append(events, homeEvent{who: h.laptops[i]})
	}
	events[count+h.rand.IntN(count)].moves = move
	if !n.turns {
		events[h.rand.IntN(len(events)-1)].judged = true
	}
	switch {
	case n.relayDown: // Some laptops see it go, and some return while nobody is in reach.
		down, up := h.rand.IntN(count), count+1+h.rand.IntN(count)
		events[up-1].judged = true
		events = slices.Insert(events, up, homeEvent{who: h.relay, judged: true})
		events = slices.Insert(events, down, homeEvent{who: h.relay, leaves: anyAbsence(), judged: true})
	case n.clock != 0: // A peer that keeps running ignores a wrong clock, and so does one that reaches another as it starts.
		back := count + h.rand.IntN(count)
		l := events[back].who
		gone := slices.IndexFunc(events, func(e homeEvent) bool { return e.who == l })
		events[gone].leaves = []absence{interrupted, powerless}[h.rand.IntN(2)]
		events[back].clock, events[back].judged = n.clock, true
		events = slices.Insert(events, back+1+h.rand.IntN(len(events)-back), homeEvent{who: l, connects: true})
	case n.turns:
		first := events[count].who
		events[count].alone, events[count+1].alone, events[count+1].judged = true, true, true
		events = slices.Insert(events, count+1, homeEvent{who: first, leaves: anyAbsence()})
		events = append(events, homeEvent{who: first})
	}
	events[len(events)-1].judged = true
	return events
}

// cause lets an event happen, and waits until the next one is due.
func (h *homes) cause(e homeEvent) {
	var relayHas map[*ledgerKey]*ledgerWrite
	if e.alone {
		relayHas = h.sample(h.relay)
	}
	began, l := time.Now(), e.who
	if e.moves {
		h.logf("%s moves to the other home", l.name)
		l.site = 3 - l.site
		h.net.unplug(l.namespace)
		h.net.plug(l.namespace, l.site, 20)
	}
	switch {
	case e.leaves != "":
		h.logf("%s %s", l.name, e.leaves)
		const noHandoff = "stopping before all data has been handed off"
		before := strings.Count(l.log(), noHandoff)
		l.leave(e.leaves)
		// A stopping peer is a replica for as long as its handoff waits for one that has just fallen silent. If it gives up,
		// the others lose it only then, as in a crash.
		if strings.Count(l.log(), noHandoff) > before {
			h.logf("%s has stopped without a handoff", l.name)
			began = time.Now()
		}
	case e.clock != 0:
		h.logf("%s starts without a network, and with a clock that is %v ahead", l.name, e.clock)
		h.ledger.wrongClock.Store(true)
		l.setClock(e.clock)
		l.boot()
	case e.connects:
		h.logf("%s gets its network", l.name)
		l.connect()
	default:
		h.logf("%s comes back", l.name)
		l.comeBack()
	}
	if e.alone {
		h.wantExchanged(l, relayHas, began.Add(exchangedAfter))
	}
	x := h.rand.Float64()
	if !e.judged {
		time.Sleep(time.Until(began.Add(time.Duration(x * x * float64(servingAfter)))))
		return
	}
	time.Sleep(time.Until(began.Add(servingAfter)))
	h.judge(time.Duration(x * x * x * float64(20*time.Second)))
}

// quit makes a friend leave for good, while the clients of the others continue.
func (h *homes) quit(l *laptop) {
	h.logf("%s quits", l.name)
	l.awake.Store(nil)
	h.busy.Lock() // waits for its clients
	isQuitter := func(other *laptop) bool { return other == l }
	h.all = slices.DeleteFunc(slices.Clone(h.all), isQuitter)
	h.laptops, h.quitter = h.all[1:], l
	h.busy.Unlock()
	eventually(h.t, 15*time.Second, "left", func() error { // It refuses until the ring has its conflicts.
		if out := l.client.chord("leave", "--yes", "--wait", "2m"); out.code != cli.ExitOK {
			return fmt.Errorf("chord leave: exit code %d: %s", out.code, out.stderr)
		}
		return nil
	})
	h.net.must(errors.Join(l.server.Wait(), l.client.signal(syscall.SIGKILL)))
	h.net.filter(l.namespace, silenceRules)
}

// correctClocks sets all clocks right, as NTP would.
func (h *homes) correctClocks() {
	for _, l := range h.laptops {
		if l.faults != "" {
			l.setClock(0)
		}
	}
	time.Sleep(2 * time.Second) // The peers compare their clocks after a jump.
	h.ledger.wrongClock.Store(false)
}

func (h *homes) logf(format string, args ...any) {
	h.t.Helper()
	h.t.Log(time.Now().Format("15:04:05.000"), fmt.Sprintf(format, args...))
}

// judge counts the plain operations of each running peer for at least the given period.
func (h *homes) judge(period time.Duration) {
	running := slices.DeleteFunc(slices.Clone(h.all), func(l *laptop) bool { return l.awake.Load() == nil })
	for _, l := range running {
		l.share.Store(new(share))
	}
	time.Sleep(period)
	undecided := func(l *laptop) bool {
		s := l.share.Load()
		s.Lock()
		defer s.Unlock()
		return s.total < judgedOperations && len(s.failed) <= judgedOperations/100
	}
	// Bound: each operation ends at the client's timeout, unless all keys are in use.
	for end := time.Now().Add(patience(time.Minute)); slices.ContainsFunc(running, undecided); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(end) {
			h.t.Fatal("the clients make no progress")
		}
	}
	var shares []*share
	var summary []string
	for _, l := range running {
		shares = append(shares, l.share.Swap(nil))
	}
	for i, l := range running {
		s := shares[i]
		for s.active.Load() > 0 { // An operation that hangs must count too. Bound: the client's timeout.
			time.Sleep(10 * time.Millisecond)
		}
		s.Lock()
		h.judged[l], h.failed[l] = h.judged[l]+s.total, h.failed[l]+len(s.failed)
		summary = append(summary, fmt.Sprintf("%d of %d on %s", len(s.failed), s.total, l.name))
		if 100*len(s.failed) > s.total {
			h.t.Errorf("%s: %d of %d operations have failed, including:\n%v", l.name, len(s.failed), s.total, errors.Join(s.failed[:min(len(s.failed), 5)]...))
		}
		s.Unlock()
	}
	h.logf("failed operations: %s", strings.Join(summary, ", "))
}
