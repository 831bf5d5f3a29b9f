package restoring

import (
	"fmt"
	"strconv"
	"strings"
)

// Stage is a part of a restore.
type Stage uint8

// The stages, in order. Both Checking and Loading can be followed by Open.
const (
	Open     Stage = iota // clients are served
	Checking              // clients are refused, so that the ring can be proved empty
	Loading               // clients are refused, and the stores hold a part of the snapshot
	stages
)

// State is how far a ring has come. The zero State is that of a ring that has never seen a restore.
type State struct {
	Step     uint64 // only grows, so the larger of two steps is the newer one
	Snapshot uint64 // the ID of the snapshot that is being loaded or has been restored, or 0
}

// Stage returns the stage that the ring is in.
func (s State) Stage() Stage { return Stage(s.Step % uint64(stages)) }

// Next returns the first state after s that has the given stage.
func (s State) Next(stage Stage, snapshot uint64) State {
	return State{s.Step + 1 + uint64((stage+stages-1-s.Stage())%stages), snapshot}
}

// String returns the form in which a state is sent and saved.
func (s State) String() string { return fmt.Sprintf("%d/%016x", s.Step, s.Snapshot) }

// Parse is the inverse of State.String.
func Parse(text string) (s State, err error) {
	step, snapshot, _ := strings.Cut(text, "/")
	if s.Step, err = strconv.ParseUint(step, 10, 63); err == nil {
		s.Snapshot, err = strconv.ParseUint(snapshot, 16, 64)
	}
	if err != nil {
		return State{}, fmt.Errorf("%.40q is not the state of a restore", text)
	}
	return s, nil
}
