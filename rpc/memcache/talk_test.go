package memcache_test

import (
	"context"
	"fmt"
	"net"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/rpc/door"
	"github.com/chordkv/chord/rpc/memcache"
)

const maxValue = 1 << 20

// client is the other end of a connection, without a network.
type client struct {
	t      testing.TB
	s      door.Session
	unread []byte // by the session
	skip   int64
	closed bool
}

// connect returns clients of one door to a ring of one process.
func connect(t testing.TB, n int) []*client {
	t.Helper()
	ring := newOwner(t)
	d := memcache.New(memcache.Config{Keys: door.NewLocalKeys(ring, ring.Local()), MaxValue: maxValue, AllowFlush: true, Status: ring.Core.Status})
	clients := make([]*client, n)
	for i := range clients {
		conn, _ := net.Pipe() // which a session only asks for its addresses
		clients[i] = &client{t: t, s: d.Session(conn)}
		t.Cleanup(clients[i].s.Close)
	}
	return clients
}

// send returns all that the session answers to what arrives.
func (c *client) send(in string) string {
	c.t.Helper()
	c.unread = append(c.unread, in...)
	var out []byte
	for !c.closed {
		n := min(c.skip, int64(len(c.unread)))
		if c.skip, c.unread = c.skip-n, c.unread[n:]; len(c.unread) == 0 {
			break
		}
		ctx, cancel := context.WithTimeout(c.t.Context(), 10*time.Second)
		var r door.Run
		taken := c.s.Serve(ctx, c.unread, &r)
		cancel()
		if taken < 0 || taken > len(c.unread) || r.Skip > 0 && taken < len(c.unread) {
			c.t.Fatalf("%.99q: took %d of %d bytes, skips %d", in, taken, len(c.unread), r.Skip)
		}
		out, c.unread, c.closed, c.skip = append(out, r.Out...), c.unread[taken:], r.Close, r.Skip
		if taken == 0 && r.Skip == 0 {
			if r.Need > 0 && r.Need <= len(c.unread) {
				c.t.Fatalf("%.99q: needs %d bytes and has %d", in, r.Need, len(c.unread))
			}
			break
		}
	}
	return string(out)
}

// dialog checks what a session answers. Each two lines of script are what is sent and what is wanted; in both, | is the
// end of a line. CAS numbers are # in what is wanted, and the last one seen is @ in what is sent.
func dialog(t *testing.T, c *client, script string) {
	t.Helper()
	last := ""
	lines := strings.Split(strings.TrimSpace(script), "\n")
	for i := 0; i < len(lines); i++ {
		sent := strings.TrimSpace(lines[i])
		if sent == "" {
			continue
		}
		i++
		want := strings.TrimSpace(strings.TrimPrefix(strings.TrimSpace(lines[i]), "->"))
		got := strings.ReplaceAll(c.send(strings.ReplaceAll(strings.ReplaceAll(sent, "@", last), "|", "\r\n")), "\r\n", "|")
		got = casNumber.ReplaceAllStringFunc(got, func(number string) string {
			last = number
			return "#"
		})
		if got != want {
			t.Errorf("%s\n got %s\nwant %s", sent, got, want)
		}
	}
}

// casNumber is a version: the milliseconds since 1970 above 16 bits.
var casNumber = regexp.MustCompile(`1[0-9]{17}`)

func big(n int) string { return fmt.Sprintf("%d\r\n%s\r\n", n, strings.Repeat("x", n)) }
