package resp

import (
	"strings"
	"testing"
)

// A command that reads or deletes the empty key replies as it does for any other missing key.
func TestEmptyKeyIsMissing(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := start(t).talk(t)
		for _, db := range []string{"0", "1", "16"} {
			c.ask("select", db)
			for _, command := range []string{
				"get K", "ttl K", "type K", "hgetall K", "lrange K 0 -1", "zscan K 0", "xrange K - +", "dump K", "memory usage K", "srandmember K 2",
				"mget K", "mget K K", "mget K {t}a K b K", "mget {t}a K", "exists K {t}a", "del K", "del {t}a K b", "unlink K {t}a",
				"sunion K {t}s", "sdiff K {t}s", "sinter {t}s K", "zunion 1 K", "zunion 3 {t}s K z", "pfcount K", "bitcount K 0",
				`eval "return #KEYS" 2 {t}a K`, `eval "return redis.call('mget',KEYS[1], '{t}a')" 1 K`,
			} {
				for _, wrapped := range []string{command, "multi\r\n" + command + "\r\nget b\r\nexec"} {
					with := func(key string) string {
						return c.say("mset {t}a 1 b 2\r\ndel {t}s\r\nsadd {t}s m\r\n" + strings.ReplaceAll(wrapped, " K", " "+key) + "\r\ndel {t}s\r\n")
					}
					if got, want := with("''"), with("{t}none"); got != want {
						t.Errorf("database %s, %q: got %q, want %q", db, wrapped, got, want)
					}
				}
			}
			for _, write := range []string{"set '' v", "mset a 1 '' 2", `eval "redis.call('get', ''); redis.call('set', '', 1)" 1 a`} {
				if got := c.say(write + "\r\n"); !strings.Contains(got, "empty keys") {
					t.Errorf("database %s, %s: got %q", db, write, got)
				}
			}
		}
	})
}
