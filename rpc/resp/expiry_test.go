package resp

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/node"
)

// ttlCommands returns every command that makes the key {t}k expire at a time, which is in Unix seconds.
func ttlCommands(at int64) []string {
	in := at - time.Now().Unix()
	commands := []string{
		fmt.Sprintf("setex {t}k %d new", in), fmt.Sprintf("psetex {t}k %d000 new", in),
		fmt.Sprintf(`eval "return redis.call('expire',KEYS[1],ARGV[1])" 1 {t}k %d`, in),
	}
	for _, option := range []string{fmt.Sprint("ex ", in), fmt.Sprint("px ", in*1000), fmt.Sprint("exat ", at), fmt.Sprint("pxat ", at*1000)} {
		commands = append(commands, "set {t}k new "+option, "set {t}k new get "+option, "getex {t}k "+option)
	}
	for _, option := range []string{"", " gt"} {
		commands = append(commands,
			fmt.Sprintf("expire {t}k %d%s", in, option), fmt.Sprintf("pexpire {t}k %d000%s", in, option),
			fmt.Sprintf("expireat {t}k %d%s", at, option), fmt.Sprintf("pexpireat {t}k %d000%s", at, option))
	}
	return commands
}

// An expiry is kept exactly, also where the TTL does not fit in a time.Duration, and when the key is changed or moved.
func TestLongTTLsAreExact(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c, now := start(t).talk(t), time.Now().Unix()
		for _, at := range []int64{now + int64(node.MaxTTL.Seconds()) + 1, now + 9999999999, node.MaxExpires / 1000} {
			for _, command := range ttlCommands(at) {
				c.say("set {t}k old ex 100\r\n")
				c.say(command + "\r\n")
				c.say("append {t}k x\r\nset {t}k y keepttl\r\nrename {t}k {t}r\r\nrename {t}r far\r\ncopy far {t}k\r\n")
				got := c.say("expiretime {t}k\r\npexpiretime {t}k\r\nttl {t}k\r\npttl {t}k\r\n")
				if want := fmt.Sprintf(":%d :%d000 :%d :%d000", at, at, at-now, at-now); got != want {
					t.Errorf("%s: got %q, want %q", command, got, want)
				}
			}
		}
	})
}

func TestExpiryAfterYear9999IsRejected(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := start(t).talk(t)
		c.say("set {t}k old ex 100\r\n")
		for _, at := range []int64{node.MaxExpires/1000 + 1, 1 << 53} {
			for _, command := range ttlCommands(at) {
				if got := c.say(command + "\r\n"); !strings.HasPrefix(got, "-ERR invalid expire time") || !strings.Contains(got, "year 9999") {
					t.Errorf("%s: got %q, want an error that names the limit", command, got)
				}
				if got, want := c.say("get {t}k\r\nttl {t}k\r\n"), "$3 old :100"; got != want {
					t.Fatalf("after %s: got %q, want %q", command, got, want)
				}
			}
		}
	})
}
