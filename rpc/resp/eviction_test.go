package resp

import (
	"fmt"
	"testing"

	"github.com/chordkv/chord/internal/testutil/doortest"
	"github.com/chordkv/chord/rpc/door"
)

// Without --allow-flush, FLUSHDB deletes only keys that eviction could delete at any time.
func TestFlushOfCache(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		policies := map[int]string{1: "allkeys-lru", 2: "volatile-lru", 3: "noeviction", 16: "allkeys-lfu"}
		p := doortest.New(t)
		keys := localKeys(p)
		keys.Bounds = func(db int) (door.Bound, bool) { return door.Bound{Policy: policies[db]}, policies[db] != "" }
		c := newDoor(t, p, Config{Keys: keys}).talk(t)
		const disabled = "-ERR %s is disabled; start the server with --allow-flush to enable it"
		for _, db := range []int{0, 2, 3, 17} {
			c.expectPipeline(fmt.Sprintf("select %d; set k v; flushdb", db), "+OK +OK "+fmt.Sprintf(disabled, "FLUSHDB"))
		}
		for _, db := range []int{1, 16} {
			c.expectPipeline(fmt.Sprintf("select %d; set k v; flushall; exists k", db), "+OK +OK "+fmt.Sprintf(disabled, "FLUSHALL")+" :1")
			c.expectPipeline("flushdb; exists k", "+OK :0")
		}
		for _, db := range []int{0, 2, 3, 17} {
			c.expectPipeline(fmt.Sprintf("select %d; exists k", db), "+OK :1")
		}
	})
}
