package dataformat

import (
	"github.com/chordkv/chord/internal/redo"
	"github.com/chordkv/chord/node/kv"
)

// The formats between which a running ring can switch.
const (
	Previous = redo.Format - 1
	Current  = redo.Format
)

// Stage is a state of the switch. A ring passes through the stages in order, and starts over after Held. No server
// admits an old server while another server may write or store a record of format 8.
type Stage uint8

// The stages. "All servers" excludes servers that have been down for a long time.
const (
	Waiting  Stage = iota // until all servers can read format 8
	Fencing               // until all servers refuse old servers
	Active                // until an operator asks for format 7; only this stage writes format 8
	Stopping              // until all servers have stopped writing format 8
	Draining              // until no server stores a record of format 8
	Held                  // until an operator asks for format 8
	stages
)

func (s Stage) String() string {
	return [stages]string{"waiting", "fencing", "active", "stopping", "draining", "held"}[s]
}

// Step counts the stages that a ring has completed. It only grows, so the larger of two steps is the newer one.
type Step uint64

// Stage returns the stage that the ring is in.
func (s Step) Stage() Stage { return Stage(s % Step(stages)) }

// Next returns the first step after s that has the given stage.
func (s Step) Next(stage Stage) Step { return s + 1 + Step((stage+stages-1-s.Stage())%stages) }

// Format returns the format that servers write.
func (s Step) Format() int {
	if s.Stage() == Active {
		return Current
	}
	return Previous
}

// Fenced reports whether servers refuse to communicate with old servers.
func (s Step) Fenced() bool { return s.Stage() != Waiting && s.Stage() != Held }

// Stable reports whether only an operator can end the stage.
func (s Step) Stable() bool { return s.Stage() == Active || s.Stage() == Held }

// Switch is one server's part in the switch. Its methods are safe for concurrent use.
type Switch interface {
	// Step returns the latest step that the server has saved. It never blocks.
	Step() Step
	// Adopt durably saves a step, unless the server has already reached it.
	Adopt(Step) error
	// Drained reports whether the server has searched its store during this step, and found no record of format 8.
	Drained() bool
	// Request starts a switch to the format Previous or Current, unless the ring has that format or is switching to it.
	Request(format int) error
	// Laggards returns the addresses of other servers that are known to delay the next step.
	Laggards() []string
}

// IsRedo reports whether a record requires format 8.
func IsRedo(r *kv.Record) bool {
	switch {
	case r.Tombstone:
		return false
	case r.Form != kv.Plain:
		return redo.HasLog(r.Value)
	}
	return r.Flags == redo.JournalFlags && kv.IsJournal(r.Key)
}
