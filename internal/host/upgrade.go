package host

import (
	"context"
	"sync"
	"time"
)

// upgrade implements collection.Upgrade by asking all servers, at most once per upgradeInterval.
type upgrade struct {
	localClient *localClient

	mu       sync.Mutex
	asked    time.Time
	complete bool
}

const (
	upgradeInterval = 10 * time.Second
	upgradeTimeout  = time.Second // a client's command is waiting
)

// Complete implements collection.Upgrade.
func (u *upgrade) Complete() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	if time.Since(u.asked) < upgradeInterval {
		return u.complete
	}
	c, err := u.localClient.client()
	if err != nil {
		return false
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(context.Background(), upgradeTimeout)
	defer cancel()
	if supported, err := c.SupportsSubstituteTags(ctx); err == nil { // a server that is down does not change the answer
		u.complete = supported
	}
	u.asked = time.Now()
	return u.complete
}
