package main

import (
	"context"
	"errors"
	"os"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/rs/zerolog"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/host"
)

// errInterrupted ends the program when a second signal asks to stop at once.
var errInterrupted = errors.New("a second signal interrupted the graceful shutdown, so the server stopped immediately and disconnected its clients; if the server ran with --sync=always, no acknowledged write was lost")

// killDelay returns how long the program has after SIGTERM, or 0 if the operating system sets no limit. On Windows, Go
// reports the closing of the console as SIGTERM, and the system ends the program five seconds later.
func killDelay(goos string) time.Duration {
	if goos == "windows" {
		return 5 * time.Second
	}
	return 0
}

// stopContexts turns signals into contexts, which all end with parent. The first signal ends stop, which begins a graceful
// shutdown, and the second ends now. SIGHUP ends neither, because closing terminals and log rotators send it. release
// ends the goroutine that watches the signals.
//
// On a peer with a killDelay, SIGTERM never ends now, because a user may close the console after Ctrl-C. It ends
// lastChance instead, as host.Options.LastChance requires. isPeer can change while the server runs, and may be nil
// without a killDelay.
func stopContexts(parent context.Context, signals <-chan os.Signal, killDelay time.Duration, isPeer *atomic.Bool, log zerolog.Logger) (stop, now, lastChance context.Context, release func()) {
	stop, cancelStop := context.WithCancelCause(parent)
	now, cancelNow := context.WithCancelCause(parent)
	lastChance, cancelLastChance := context.WithCancel(parent)
	done := make(chan struct{})
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for first := (time.Time{}); ; {
			var sig os.Signal
			select {
			case sig = <-signals:
			case <-done:
				return
			}
			switch {
			case sig == syscall.SIGHUP:
				log.Info().Msg("ignoring SIGHUP; send SIGTERM to stop the server")
			case sig == syscall.SIGTERM && killDelay > 0 && isPeer.Load():
				cancelStop(signaled{sig})
				time.AfterFunc(killDelay-host.ExitTime, cancelLastChance)
			case first.IsZero():
				first = time.Now()
				cancelStop(signaled{sig})
			case time.Since(first) > cli.EchoTime:
				cancelNow(errInterrupted)
				return
			}
		}
	}()
	return stop, now, lastChance, func() {
		close(done)
		<-ended
		cancelStop(nil)
		cancelNow(nil)
		cancelLastChance()
	}
}

// signaled is why a stop began.
type signaled struct{ signal os.Signal }

func (s signaled) Error() string { return s.signal.String() }
