package main

import (
	"context"
	"errors"
	"os"
	"syscall"
	"time"

	"github.com/rs/zerolog"

	"github.com/chordkv/chord/internal/cli"
)

// errInterrupted ends the program when a second signal asks to stop at once.
var errInterrupted = errors.New("stopped at once by a second signal: clients were cut off; acknowledged writes are safe under --sync always")

// stopContexts turns signals into two contexts: stop ends with the first, when there is time for a graceful stop; now ends
// with the second. Both end with parent. SIGHUP ends neither: a terminal that closes sends it, and so do programs that
// rotate logs. release ends the goroutine behind them.
func stopContexts(parent context.Context, signals <-chan os.Signal, log zerolog.Logger) (stop, now context.Context, release func()) {
	stop, cancelStop := context.WithCancelCause(parent)
	now, cancelNow := context.WithCancelCause(parent)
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
				log.Info().Msg("SIGHUP: going on; SIGTERM stops the process")
			case first.IsZero():
				first = time.Now()
				cancelStop(signaled{sig})
			case time.Since(first) > cli.EchoTime:
				cancelNow(errInterrupted)
				return
			}
		}
	}()
	return stop, now, func() {
		close(done)
		<-ended
		cancelStop(nil)
		cancelNow(nil)
	}
}

// signaled is why a stop began.
type signaled struct{ signal os.Signal }

func (s signaled) Error() string { return s.signal.String() }
