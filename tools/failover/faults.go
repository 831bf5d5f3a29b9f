package main

import (
	"errors"
	"syscall"
	"time"
)

// faultDuration exceeds every limit, and also the 30 s after which Redis Sentinel fails over by default.
const faultDuration = 40 * time.Second

// A fault happens to one machine, and so also to the Sentinel on that machine.
type fault struct {
	name       string
	limit      time.Duration // the longest time that an application of Chord may be without progress
	begin, end func(t *trial, machine int) error
}

var faults = []fault{
	{
		name: "kill", limit: 10 * time.Second,
		begin: signalMachine(syscall.SIGKILL),
		end:   (*trial).boot,
	},
	{
		name: "cut", limit: 10 * time.Second,
		begin: func(t *trial, machine int) error { return t.net.cut(machine) },
		end:   func(t *trial, _ int) error { return t.net.repair() },
	},
	{
		name: "stall", limit: 30 * time.Second,
		begin: signalMachine(syscall.SIGSTOP),
		end:   signalMachine(syscall.SIGCONT),
	},
	{
		// Unlike after a kill, the machine does not reset or refuse connections. As in a stall, clients need timeouts.
		name: "power", limit: 30 * time.Second,
		begin: func(t *trial, machine int) error {
			return errors.Join(t.net.unplug(machine), signalMachine(syscall.SIGKILL)(t, machine))
		},
		end: func(t *trial, machine int) error { return errors.Join(t.net.repair(), t.boot(machine)) },
	},
}

func signalMachine(s syscall.Signal) func(*trial, int) error {
	return func(t *trial, machine int) error {
		for _, p := range t.machines[machine] {
			p.signal(s)
		}
		return nil
	}
}
