package resp

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/testutil/doortest"
	"github.com/chordkv/chord/rpc/door"
)

// The budget for reads sizes the memory for scripts. A script that can never be compiled is refused, and loaded scripts
// still run at their owner after the cache has dropped their code.
func TestScriptsFitTheServersMemory(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		p := doortest.New(t)
		d := newDoor(t, p, Config{Keys: door.NewLocalKeys(p, p.Local())})
		p.Core.SetRunner(d.Runner(door.NewMemoryWithReads(4<<20, 2<<20)), nil)
		c := d.talk(t)
		script := func(functions, id int) string {
			return fmt.Sprintf("local t = {%s} return redis.call('incrby', KEYS[1], %d)", strings.Repeat("function()end,", functions), id)
		}
		for _, command := range [][]string{{"script", "load", script(7000, 0)}, {"eval", script(7000, 0), "1", "k"}} {
			if got := c.say(bulks(command...)); !strings.HasPrefix(got, "-ERR the script is too large for this server's memory") {
				t.Errorf("%s: got %.200q", command[0], got)
			}
		}
		var digests []string
		for id := range 10 { // the cache has room for the code of two
			reply := strings.Fields(c.ask("script", "load", script(130, id)))
			digests = append(digests, reply[len(reply)-1])
		}
		for id, digest := range digests {
			c.want(fmt.Sprint(":", id), "evalsha", digest, "1", "k"+strconv.Itoa(id))
		}
	})
}
