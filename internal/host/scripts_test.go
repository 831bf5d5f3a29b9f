package host

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/redis/lua"
	"github.com/chordkv/chord/internal/testutil/memnet"
)

// "A script that was loaded through one server runs through every other", even if it was missing there a moment ago.
func TestScriptsAreShared(t *testing.T) { memnet.Bubble(t, testScriptsAreShared) }

func testScriptsAreShared(t *testing.T) {
	all := startLimited(t, 3, 0, "")
	uses := []func(c *redisClient, digest string){
		func(c *redisClient, digest string) { c.want(":7", "EVALSHA", digest, 1, "k") },
		func(c *redisClient, digest string) { c.want(":7", "EVALSHA_RO", strings.ToUpper(digest), 0) },
		func(c *redisClient, digest string) { c.want(":0 :1", "SCRIPT", "EXISTS", "x", digest) },
		func(c *redisClient, digest string) {
			c.must("MULTI")
			c.must("EVALSHA", digest, 1, "k")
			c.want(":7", "EXEC")
		},
	}
	for i, use := range uses {
		source := fmt.Sprint("return 7 -- ", i)
		p, err := lua.Compile([]byte(source))
		if err != nil {
			t.Fatal(err)
		}
		for _, loader := range all {
			for _, s := range all {
				s.client.want("-NOSCRIPT", "EVALSHA", p.Sum, 1, "k")
			}
			loader.client.must("SCRIPT", "LOAD", source)
			for _, s := range all {
				use(s.client, p.Sum)
			}
			loader.client.must("SCRIPT", "FLUSH")
		}
	}
}
