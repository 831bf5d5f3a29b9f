package owner

import "time"

// CurrentGrace is Process.Grace.
func (o *Owner) CurrentGrace() time.Duration { return o.grace() }
