package resp

import (
	"context"
	"strings"
	"time"

	"github.com/chordkv/chord/internal/base/pace"
	"github.com/chordkv/chord/internal/redis"
)

// upgradePoll is how often a command checks whether the releases of the other servers have become known.
const upgradePoll = 10 * time.Millisecond

// checkUpgraded returns nil if every server of the ring is upgraded. Otherwise it returns the reply that refuses a
// feature, such as "streams", and names the servers that are too old.
//
// A server of a new ring needs a moment to learn the releases of the others. As long as no old server is known,
// checkUpgraded therefore waits until ctx ends, so that an application which starts with the ring gets no error.
func (d *Door) checkUpgraded(ctx context.Context, feature string) error {
	for !d.atOwner() {
		refusal := feature + " cannot be used until every server is upgraded"
		if d.cfg.OldServers == nil {
			return redis.Error("ERR " + refusal)
		}
		switch old := d.cfg.OldServers(); {
		case len(old) == 1:
			return redis.Error("ERR " + refusal + "; the server " + old[0] + " is too old")
		case len(old) > 1:
			return redis.Error("ERR " + refusal + "; the servers " + strings.Join(old, ", ") + " are too old")
		}
		if pace.Sleep(ctx, upgradePoll) != nil {
			return redis.Error("UNAVAILABLE " + refusal + ", and some servers have not reported their release yet; nothing was applied")
		}
	}
	return nil
}
