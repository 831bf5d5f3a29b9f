package serve

import "testing"

// divide passes the local part of a divided batch to a loop.
func divide(l *loop, queues int) loopAction {
	l.beginForwarding()
	return l.arrive(make([]*queue, queues), true)
}

// runOneRound returns the number of turns of the round.
func runOneRound(l *loop) int {
	r, _ := l.begin()
	l.add(nil, r)
	l.tick()
	return len(r.todo)
}

// busyLoop returns an idle loop at which the writes of other servers have always arrived in time.
func busyLoop() *loop {
	l := new(loop)
	for range 100 {
		divide(l, 5)
		l.arrive(make([]*queue, 5), false)
		runOneRound(l)
		l.endForwarding()
	}
	return l
}

func TestHeldWritesAreReleased(t *testing.T) {
	for name, c := range map[string]struct {
		event func(l *loop) loopAction
		turns int
	}{
		"another write":           {func(l *loop) loopAction { return l.arrive(make([]*queue, 1), false) }, 6},
		"another divided batch":   {func(l *loop) loopAction { return divide(l, 3) }, 8},
		"a write to a held queue": {func(l *loop) loopAction { return l.arrive(nil, false) }, 5},
		"another turn":            {func(l *loop) loopAction { return l.add(make([]*queue, 1), nil) }, 6},
		"a response":              {(*loop).endForwarding, 5},
		"a tick":                  {func(l *loop) loopAction { _, next := l.tick(); return next }, 5},
	} {
		l := busyLoop()
		if next := divide(l, 5); next != (loopAction{tick: true}) {
			t.Fatalf("the local writes cause %+v, want only a tick", next)
		}
		if next := c.event(l); !next.start {
			t.Errorf("%s starts no round", name)
		}
		if turns := runOneRound(l); turns != c.turns {
			t.Errorf("after %s, the round has %d turns, want %d", name, turns, c.turns)
		}
	}
}

func TestWritesAreNotHeldInVain(t *testing.T) {
	if next := divide(new(loop), 5); !next.start {
		t.Error("a loop that has seen no other writes holds the local ones")
	}
	if next := divide(busyLoop(), maxHeld+1); !next.start {
		t.Error("the loop holds a large round")
	}
	l := busyLoop()
	l.beginForwarding()
	l.endForwarding()
	if next := l.arrive(make([]*queue, 5), true); !next.start {
		t.Error("the loop holds writes although the response has arrived")
	}
	l = busyLoop()
	for i := range 20 {
		if next := divide(l, 5); i >= 4 && !next.start {
			t.Fatalf("the loop still holds writes after %d waits in vain", i)
		}
		l.endForwarding()
		runOneRound(l)
	}
}
