package owner

import "time"

const (
	// leastGrace is enough for a quick restart.
	leastGrace = 3 * time.Second
	// copyRate is about how many bytes a second one process copies to another while both serve clients.
	copyRate = 8 << 20
)

// grace returns how long an absent member keeps its place: as long as copying its records would take, and
// Config.Grace at most. So a member that comes back later has never cost more than twice what the better choice would
// have: waiting for it, or copying at once. It has about as many records as this process.
func (o *Owner) grace() time.Duration {
	stored := o.replica.Store.Stats()
	copying := time.Duration(max(stored.DiskBytes, stored.MemoryBytes)/copyRate) * time.Second
	return min(o.Config.Grace, max(copying, leastGrace))
}

// CurrentGrace is Process.Grace.
func (o *Owner) CurrentGrace() time.Duration { return o.grace() }
