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
var errInterrupted = errors.New("a second signal interrupted the graceful shutdown, so the server stopped immediately and disconnected its clients; if the server ran with --sync=always, no acknowledged write was lost")

// stopContexts turns signals into two contexts. The first signal ends stop, which begins a graceful shutdown, and the
// second ends now. Both end with parent. SIGHUP ends neither, because closing terminals and log rotators send it.
// release ends the goroutine that watches the signals.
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
				log.Info().Msg("ignoring SIGHUP; send SIGTERM to stop the server")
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
