package doortest

import (
	"fmt"
	"sync/atomic"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/dataformat"
	"github.com/chordkv/chord/node"
)

// Upgrade is the contract.Upgrade of a ring whose servers all run this build. It has the current data format, unless a
// test requests an older one.
type Upgrade struct {
	step   atomic.Uint64
	limits dataformat.Limits
}

var _ contract.Upgrade = (*Upgrade)(nil)

// newUpgrade returns an Upgrade whose size limits are those of cfg in every format.
func newUpgrade(cfg node.Config) *Upgrade {
	sizes := dataformat.Sizes{Key: cfg.MaxKeyBytes, Value: cfg.MaxValueBytes}
	u := &Upgrade{limits: dataformat.Limits{Format8: sizes, Format9: sizes, Affordable: sizes.Value}}
	u.step.Store(uint64(dataformat.Upgraded))
	return u
}

// Request returns to an older format at once. It converts no records, so the stores must still be empty.
func (u *Upgrade) Request(format int) error {
	step := u.Step()
	if format < dataformat.Oldest || format > step.Format() {
		return fmt.Errorf("a test ring cannot switch from data format %d to %d", step.Format(), format)
	}
	for step.Format() > format {
		step = step.NextOf(step.Format(), dataformat.Held)
	}
	return u.Adopt(step)
}

func (u *Upgrade) Adopt(step dataformat.Step) error {
	for old := u.Step(); old < step; old = u.Step() {
		u.step.CompareAndSwap(uint64(old), uint64(step))
	}
	return nil
}

func (u *Upgrade) Step() dataformat.Step        { return dataformat.Step(u.step.Load()) }
func (u *Upgrade) Limits() dataformat.Limits    { return u.limits }
func (*Upgrade) Complete() bool                 { return true }
func (*Upgrade) OldAddrs() []string             { return nil }
func (*Upgrade) Outdated(string) bool           { return false }
func (*Upgrade) Drained() bool                  { return false }
func (*Upgrade) Laggards() []string             { return nil }
func (*Upgrade) Refuse(dataformat.Step, string) {}
func (*Upgrade) Refusal() string                { return "" }
