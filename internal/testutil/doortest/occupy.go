package doortest

import (
	"context"
	"sync"
	"time"

	"github.com/chordkv/chord/internal/load"
)

// Occupy fills an unused Admission and its queue, so that no new client is admitted for 10 s or until free is called.
func Occupy(a *load.Admission) (free func()) { return OccupyLane(a, load.Read) }

// OccupyLane is Occupy for the lane in which requests of the given cost wait.
func OccupyLane(a *load.Admission, cost load.Cost) (free func()) {
	const waiters = 60 // two of them get room whenever leases end
	ctx, cancel := context.WithCancel(context.Background())
	var all sync.WaitGroup
	for range waiters + 2 {
		all.Go(func() {
			c := a.NewClient(time.Nanosecond)                                 // which leaves no express lane
			ticket, _ := c.Lane(cost).Await(ctx, cost, cost, load.Patience{}) // no larger request overtakes it
			<-ctx.Done()
			ticket.Cancel()
		})
	}
	for a.Stats().Waiting < waiters/2 {
		time.Sleep(time.Millisecond)
	}
	return func() {
		cancel()
		all.Wait()
	}
}
