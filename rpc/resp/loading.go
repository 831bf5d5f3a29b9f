package resp

import (
	"context"
	"strings"

	"github.com/chordkv/chord/internal/redis"
)

// While a snapshot is restored, the frontend behaves like a Redis that is loading its data, because that is what the
// ready checks of clients and proxies look for.

const errLoading redis.Error = "LOADING the ring is being restored from a snapshot"

func (d *Door) restoring() bool { return d.fence.Err() != nil }

// needsData reports whether a command is refused during a restore. The ring would refuse those that use keys anyway, but
// they would be retried until their timeout.
func (c *command) needsData() bool {
	return c.Flags&(redis.ReadOnly|redis.Write) != 0 || c.Name == "ping" || c.Name == "watch" || strings.HasPrefix(c.Name, "eval")
}

func infoPersistence(_ context.Context, s *session) [][2]any {
	if s.door.restoring() {
		return [][2]any{{"loading", 1}}
	}
	return [][2]any{{"loading", 0}}
}
