package cli

import (
	"context"
	"os"
	"os/signal"
	"syscall"
	"time"
)

// EchoTime is how soon after the first signal another one is the same wish, delivered twice: timeout(1) signals its
// child, and then the group that the child is in.
const EchoTime = 100 * time.Millisecond

// Hangup returns SIGHUP, which a terminal that closes sends to its programs, unless whoever started this one has it
// ignore that, as nohup does: to listen for the signal would undo it.
func Hangup() []os.Signal {
	if signal.Ignored(syscall.SIGHUP) {
		return nil
	}
	return []os.Signal{syscall.SIGHUP}
}

// Interruptible returns a context that ends with the first signal that asks the program to stop, which then ends in
// good order, with what it has so far. A second one ends the process where it is; SIGHUP does not, because a terminal
// that closes may send that more than once.
func Interruptible(parent context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(parent)
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, append(Hangup(), os.Interrupt, syscall.SIGTERM)...)
	for _, hangup := range Hangup() {
		signal.Notify(make(chan os.Signal, 1), hangup) // stays in effect after the Stop below
	}
	go func() {
		<-signals
		cancel()
		time.Sleep(EchoTime)
		signal.Stop(signals) // unlike Reset, this leaves the signals to a command that handles them itself
	}()
	return ctx, cancel
}
