package owner

import "time"

const (
	// leastGrace is long enough for a quick restart.
	leastGrace = 3 * time.Second
	// copyRate is roughly how many bytes per second one server copies to another while both serve clients.
	copyRate = 8 << 20
)

// grace returns how long a replica that is down stays in its replica set. The period is the time that copying the
// replica's records would take, but at least leastGrace and at most Config.Grace. Whenever the replica returns, this
// policy costs at most twice as much time as the best decision would have. The size of the local store serves as an
// estimate of the replica's.
func (o *Owner) grace() time.Duration {
	if o.Config.FixedGrace {
		return o.Config.Grace
	}
	stored := o.replica.Store.Stats()
	copying := time.Duration(max(stored.DiskBytes, stored.MemoryBytes)/copyRate) * time.Second
	return min(o.Config.Grace, max(copying, leastGrace))
}

// CurrentGrace implements Process.Grace.
func (o *Owner) CurrentGrace() time.Duration { return o.grace() }
