package upgrade

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/dataformat"
)

// awaitingCurrent is the first step in which a ring waits to switch to dataformat.Current.
const awaitingCurrent = dataformat.Step(dataformat.Active)

// holdTimeout limits one attempt to hold the format.
const holdTimeout = 30 * time.Second

// HoldUpgrade makes the Tracker hold the ring at the previous format, unless the switch to the current one has begun.
// Call it before Assume, Check and Run.
func (t *Tracker) HoldUpgrade() { t.holds, t.firstStep = true, t.Step() }

// mustHold reports whether HoldUpgrade applies to a step. Any other step of the stage Waiting means that an operator has
// ended the hold since this server started.
func (t *Tracker) mustHold(step dataformat.Step) bool {
	waiting := step.Newer() == dataformat.Current && step.Stage() == dataformat.Waiting
	neverHeld := step == step.Within(dataformat.Current-1)
	return t.holds && waiting && (neverHeld || step == t.firstStep)
}

// hold moves the switch to the current format from Waiting to Held, and does nothing in any other stage.
//
// That skips the search for records of the current format, so no server may have reached the stage Active. None can
// without this server, unless this server is new or was down for long. A majority's steps rule out those cases.
func (t *Tracker) hold(ctx context.Context) error {
	if t.Step().StageOf(dataformat.Current) != dataformat.Waiting {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, holdTimeout)
	defer cancel()
	members, err := t.ring.Members(ctx)
	if err != nil {
		return fmt.Errorf("list the ring's servers: %w", err)
	}
	reached := t.exchangeSteps(ctx, members)
	if got, all := 1+len(reached), 1+len(members); 2*got <= all {
		return fmt.Errorf("holding the data format needs a majority of the servers, but only %d of %d have responded", got, all)
	}
	t.saving.Lock()
	if step := t.Step(); step.StageOf(dataformat.Current) == dataformat.Waiting {
		err = t.raise(step.NextOf(dataformat.Current, dataformat.Held))
	}
	t.saving.Unlock()
	if err != nil {
		return err
	}
	told := t.exchangeSteps(ctx, reached) // the hold must outlive this server
	if got, all := 1+len(told), 1+len(members); 2*got <= all {
		return fmt.Errorf("only %d of %d servers have learned of the hold so far; keep this server running until the others report it", got, all)
	}
	return nil
}

// exchangeSteps performs handshakes, which leave both sides with the later step. It returns the addresses of the members
// that have responded. Unlike greet, it may overlap with Check.
func (t *Tracker) exchangeSteps(ctx context.Context, addrs []string) (reached []string) {
	for batch := range slices.Chunk(addrs, maxHandshakes) {
		for _, g := range t.ring.Greet(ctx, batch) {
			if g.Err == nil && g.Member {
				reached = append(reached, g.Asked)
			}
		}
	}
	return reached
}
