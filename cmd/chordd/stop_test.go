package main

import (
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/testutil/raced"
)

// timeout(1) signals both its child and the process group. The duplicate must not cut the graceful stop short.
func TestDuplicateSignalIsIgnored(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		signals := make(chan os.Signal)
		stop, now, release := stopContexts(t.Context(), signals, zerolog.Nop())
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
