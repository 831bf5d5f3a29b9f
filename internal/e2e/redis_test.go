package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// longRespTimeout is a value for --resp-timeout that is too long for a slow machine to make a command time out.
const longRespTimeout = 5 * time.Minute

// redisConn is a lasting connection to a server's Redis port.
type redisConn struct{ *lineConn }

func dialRedis(t *testing.T, d *chordd) *redisConn {
	t.Helper()
	conn, err := dialLines(d.resp)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return &redisConn{conn}
}

// do sends an inline command, and returns the text of a reply that is not an array, or "" for null. It retries after
// -UNAVAILABLE, which promises that the command had no effect.
func (c *redisConn) do(command string) (string, error) {
	deadline := time.Now().Add(longRespTimeout)
	_ = c.SetDeadline(deadline) // fails only on a closed connection
	for {
		reply, err := c.ask(command)
		switch {
		case err != nil || reply == "$-1":
			return "", err
		case strings.HasPrefix(reply, ":"), strings.HasPrefix(reply, "+"):
			return reply[1:], nil
		case strings.HasPrefix(reply, "$"):
			return c.line()
		case !strings.HasPrefix(reply, "-UNAVAILABLE") || time.Now().After(deadline):
			return "", fmt.Errorf("%.20s: %s", command, reply)
		}
		time.Sleep(20 * time.Millisecond)
	}
}
