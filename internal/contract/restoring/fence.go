package restoring

import (
	"sync"
	"sync/atomic"

	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/node/kv"
)

// ErrIncomplete refuses a client. It matches kv.ErrNoRoute, which tells clients of all releases that nothing was applied
// and that they may retry. With kv.ErrNotReady, other servers would take this one for dead.
var ErrIncomplete = errlike.New(kv.ErrNoRoute, "the ring is being restored from a snapshot")

// Fence holds one server's State. It is safe for concurrent use. State and Err never block, and accept a nil Fence,
// which is always open.
type Fence struct {
	state  atomic.Pointer[State]
	saving sync.Mutex
	save   func(State) error
}

// NewFence returns a Fence that calls save before each new state takes effect.
func NewFence(saved State, save func(State) error) *Fence {
	f := &Fence{save: save}
	f.state.Store(&saved)
	return f
}

// State returns the latest state that has been saved.
func (f *Fence) State() State {
	if f == nil {
		return State{}
	}
	return *f.state.Load()
}

// Err returns ErrIncomplete unless clients may be served.
func (f *Fence) Err() error {
	if f.State().Stage() != Open {
		return ErrIncomplete
	}
	return nil
}

// Adopt changes to another server's state, if that is newer.
func (f *Fence) Adopt(theirs State) error {
	if theirs.Step <= f.State().Step {
		return nil
	}
	f.saving.Lock()
	defer f.saving.Unlock()
	return f.raise(theirs)
}

// Advance changes from one state, or from an older one, to another. It fails if another restore has intervened.
func (f *Fence) Advance(from, to State) error {
	f.saving.Lock()
	defer f.saving.Unlock()
	if now := f.State(); now != from && now != to && now.Step >= from.Step {
		return errlike.New(kv.ErrInvalid, "another restore has changed the ring")
	}
	return f.raise(to)
}

func (f *Fence) raise(to State) error {
	if to.Step <= f.State().Step {
		return nil
	}
	if err := f.save(to); err != nil {
		return err
	}
	f.state.Store(&to)
	return nil
}
