package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/internal/testutil/raced"
)

// timeout(1) signals both its child and the process group. The duplicate must not cut the graceful stop short.
func TestDuplicateSignalIsIgnored(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		signals := make(chan os.Signal)
		stop, now, _, release := stopContexts(t.Context(), signals, 0, nil, zerolog.Nop())
		defer release()
		for i, step := range []struct {
			after     time.Duration
			signal    os.Signal
			stop, now bool
		}{
			{0, syscall.SIGHUP, false, false},
			{0, syscall.SIGTERM, true, false},
			{cli.EchoTime / 2, syscall.SIGTERM, true, false},
			{cli.EchoTime, syscall.SIGINT, true, true},
		} {
			time.Sleep(step.after)
			signals <- step.signal
			synctest.Wait()
			if (stop.Err() != nil) != step.stop || (now.Err() != nil) != step.now {
				t.Fatalf("after signal %d: graceful stop: %v, immediate stop: %v", i, stop.Err(), now.Err())
			}
		}
	})
}

// Windows kills a peer five seconds after its console has closed. By then, the other peers must know that it has kept its
// data, however long the handoff would take.
func TestClosingConsole(t *testing.T) {
	limit := killDelay("windows")
	for name, test := range map[string]struct {
		goos    string
		signals []os.Signal // a second apart
		adopts  bool        // --peer-to-peer
		inTime  bool
	}{
		"closed":              {"windows", []os.Signal{syscall.SIGTERM}, false, true},
		"closed after Ctrl-C": {"windows", []os.Signal{syscall.SIGINT, syscall.SIGTERM}, false, true},
		"a joiner, likewise":  {"windows", []os.Signal{syscall.SIGINT, syscall.SIGTERM}, true, true},
		"Ctrl-C has no limit": {"windows", []os.Signal{syscall.SIGINT}, false, false},
		"Linux has no limit":  {"linux", []os.Signal{syscall.SIGTERM}, false, false},
	} {
		memnet.Run(t, name, func(t *testing.T) {
			slow := []string{"--peer-to-peer", "--replicas", "1", "--repair-rate", "10", "--stop-timeout", "7s"}
			other := startHere(t, inMemory(append(slow, "--log-level", "debug")...)...)
			seed := other.ready(t)["advertise"]
			if test.adopts {
				slow = slow[1:]
			}
			d := startHereWith(t, environment{args: alone(t, append(slow, "--join", seed, "--sync", "never")...), killDelay: killDelay(test.goos)})
			d.ready(t)
			time.Sleep(3 * time.Second) // until it owns its key ranges
			// A key range must need several batches, because the rate limits only the pauses between them.
			for i := range 30 {
				put(t, seed, fmt.Sprint(i), strings.Repeat("v", 150<<10))
			}
			for _, signal := range test.signals {
				time.Sleep(time.Second)
				d.signal(signal)
			}
			closed := time.Now()
			if notice := other.await(t, "gossip: a server is stopping"); notice["left"] != false {
				t.Errorf("the handoff has finished: %v", notice)
			}
			code := d.exit(t)
			if took := time.Since(closed); code != cli.ExitOK || took < limit != test.inTime {
				t.Errorf("exit code %d after %v, want 0, and within %v: %v", code, took, limit, test.inTime)
			}
		})
	}
}

// A server that is not a peer has no exit to announce, so the closing console is a second signal like any other.
func TestClosingConsoleInterruptsOrdinaryServer(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		signals := make(chan os.Signal)
		_, now, _, release := stopContexts(t.Context(), signals, killDelay("windows"), new(atomic.Bool), zerolog.Nop())
		defer release()
		signals <- syscall.SIGINT
		time.Sleep(2 * cli.EchoTime)
		signals <- syscall.SIGTERM
		synctest.Wait()
		if cause := context.Cause(now); !errors.Is(cause, errInterrupted) {
			t.Errorf("got %v, want an immediate stop", cause)
		}
	})
}
