package dataformat

import (
	"github.com/chordkv/chord/internal/dataformat/redo"
	"github.com/chordkv/chord/node/kv"
)

// The formats between which a running ring can switch.
const (
	Oldest  = redo.Format - 1
	Current = 9
)

// Stage is a state of a switch. A ring passes through the stages in order, and starts over after Held. An operator can
// also move it from Waiting straight to Held.
//
// No server admits an old server while another server may write or store a record of the newer format.
type Stage uint8

// The stages. "All servers" excludes servers that have been down for a long time.
const (
	Waiting  Stage = iota // until all servers can read the newer format
	Fencing               // until all servers refuse old servers
	Active                // until an operator asks for the older format; only this stage writes the newer one
	Stopping              // until all servers have stopped writing the newer format
	Draining              // until no server stores a record of the newer format
	Held                  // until an operator asks for the newer format
	stages
)

func (s Stage) String() string {
	return [stages]string{"waiting", "fencing", "active", "stopping", "draining", "held"}[s]
}

// Step counts the stages that a ring has completed. It only grows, so the larger of two steps is the newer one.
//
// A stage of the switch to format 8 adds 1, and a stage of the switch to format 9 adds stride. A server that knows only
// the first switch takes the remainder modulo the number of stages, so it passes the second on without noticing it.
type Step uint64

const stride = Step(stages) << 32

// Upgraded is the first step in which a ring writes the format Current.
const Upgraded = Step(Active) + Step(Active)*stride

// unit returns what one stage of the switch to a format adds to a step.
func unit(newer int) Step {
	if newer == Current {
		return stride
	}
	return 1
}

// StageOf returns the stage of the switch to a format, which is 8 or 9.
func (s Step) StageOf(newer int) Stage { return Stage(s / unit(newer) % Step(stages)) }

// NextOf returns the first step after s in which the switch to a format has the given stage.
func (s Step) NextOf(newer int, stage Stage) Step {
	return s + unit(newer)*(1+Step((stage+stages-1-s.StageOf(newer))%stages))
}

// Newer returns the newer format of the switch that the ring is in. The switch to format 9 rests in the stage Waiting
// or Held unless the switch to format 8 is in the stage Active.
func (s Step) Newer() int {
	if s.StageOf(redo.Format) == Active {
		return Current
	}
	return redo.Format
}

// Stage returns the stage of the switch that the ring is in.
func (s Step) Stage() Stage { return s.StageOf(s.Newer()) }

// Next is NextOf for the switch that the ring is in.
func (s Step) Next(stage Stage) Step { return s.NextOf(s.Newer(), stage) }

// Format returns the format that servers write.
func (s Step) Format() int {
	if s.Stage() == Active {
		return s.Newer()
	}
	return s.Newer() - 1
}

// Fenced reports whether servers refuse to communicate with old servers.
func (s Step) Fenced() bool { return s.Stage() != Waiting && s.Stage() != Held }

// Required returns the format that a server must be able to read, or else the ring refuses it.
func (s Step) Required() int {
	if s.Fenced() {
		return s.Newer()
	}
	return s.Newer() - 1
}

// Stable reports whether only an operator can end the stage.
func (s Step) Stable() bool { return s.Stage() == Active || s.Stage() == Held }

// Directory returns the lowest format of a data directory in which the step is saved. A server saves a fenced step
// before it stores a record of format 9, so a ring that is held from the start stays readable for the older build.
func (s Step) Directory() int { return max(s.Required(), redo.Format) }

// Within returns the part of the step that a directory keeps when it is downgraded to a format.
func (s Step) Within(format int) Step {
	if format < redo.Format {
		return 0
	}
	return s % stride
}

// Switch is one server's part in the switches. Its methods are safe for concurrent use.
type Switch interface {
	// Step returns the latest step that the server has saved. It never blocks.
	Step() Step
	// Adopt durably saves a step, unless the server has already reached it.
	Adopt(Step) error
	// Drained reports whether the server has searched its store during this step, and found no record of the newer
	// format.
	Drained() bool
	// Request starts a switch to a format, unless the ring has that format or is switching to it. The ring
	// then keeps that format.
	Request(format int) error
	// Laggards returns the addresses of other servers that are known to delay the next step.
	Laggards() []string
}

// SizeSwitch is a Switch that also knows the size limits of format 9. It is separate because rpc.Local exposes Switch,
// whose methods are therefore fixed.
type SizeSwitch interface {
	Switch
	// Refuse records why some server cannot complete a step of the stage Draining, and is about to cancel the switch.
	Refuse(step Step, reason string)
	// Refusal returns that reason until an operator asks for the older format again, and otherwise "".
	Refusal() string
	// Limits returns the server's size limits, which never change.
	Limits() Limits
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
