// Package memnet runs tests of whole servers in virtual time, on an in-memory network. A real socket would stop the
// clock of a synctest bubble for as long as a goroutine waits for it.
//
// Virtual time advances only while all goroutines wait, so no timeout expires because the machine is busy. For the same
// reason, a test hangs if it needs time to pass while a goroutine loops without sleeping, or waits for a mutex.
//
// The network is infinitely fast until a test puts servers on separate hosts and sets the links between them:
//
//	cfgs[i].Listen = memnet.Server(i).Addr()
//	memnet.Connect(memnet.Link{Delay: 20 * time.Millisecond}, memnet.Server(0), memnet.Server(1), memnet.Server(2))
//	memnet.Clients.SetUplink(memnet.Link{Rate: 20 * memnet.Mbit, Queue: 100 * time.Millisecond})
//
// The connections have no file descriptors, so the frontends serve them without their event loop. A test
// must not look up host names with package net, whose resolver keeps a channel of the first bubble that uses it.
package memnet

import (
	"runtime"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/base/network"
	"github.com/chordkv/chord/internal/testutil/raced"
)

// Bubble runs a test in virtual time. Meanwhile, package network uses a new in-memory network. The test fails if it
// leaves a goroutine behind. It cannot be parallel or have subtests.
func Bubble(t *testing.T, test func(t *testing.T)) {
	t.Helper()
	t.Setenv("CHORD_TEST_BUBBLE", t.Name()) // only because Setenv panics in a parallel test
	defer network.Replace(newStack())()
	emptyPools()
	defer emptyPools()
	raced.Bubble(t, func(t *testing.T) {
		// Virtual time stops when the test returns, so goroutines that only wait for a timer must finish first.
		// The slowest is a gossip probe, which can take several minutes.
		t.Cleanup(func() { time.Sleep(10 * time.Minute) })
		test(t)
	})
}

// Run runs a subtest in a Bubble of its own.
func Run(t *testing.T, name string, test func(t *testing.T)) {
	t.Helper()
	t.Run(name, func(t *testing.T) { Bubble(t, test) })
}

// emptyPools empties every sync.Pool, which takes two collections. Pooled values, also those of libraries, may contain
// channels and timers. Using those of a bubble elsewhere is fatal, and waiting for others in a bubble stops its clock.
func emptyPools() {
	// With several processors, runtime.GC spins until the others have finished sweeping, which takes long on a busy machine.
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	runtime.GC()
	runtime.GC()
}
