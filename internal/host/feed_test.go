package host

import (
	"bufio"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chordkv/chord/internal/testutil/memnet"
)

// Servers read each other's change feeds only while a client needs that.
func TestUnusedFeedSendsNothing(t *testing.T) { memnet.Bubble(t, testUnusedFeedSendsNothing) }

func testUnusedFeedSendsNothing(t *testing.T) {
	r := startCosts(t)
	writer := visit(t, r.Ring[1].Doors()[0])
	feedCalls := func() float64 {
		var c cost
		r.ignored = nil
		r.addNetwork(t, &c, 1)
		r.ignored = []string{"FeedService/ReadFeed"}
		r.addNetwork(t, &c, -1)
		return c[calls]
	}
	check := func(when string, want bool) {
		t.Helper()
		synctest.Wait()
		before := feedCalls()
		for _, key := range r.owned {
			if err := say(writer, "SET %s v\r\n", "+OK\r\n")(key); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(2 * time.Second)
		synctest.Wait()
		if n := feedCalls() - before; (n > 0) != want {
			t.Errorf("%s: the feed sent %v messages", when, n)
		}
	}
	for _, step := range []struct {
		commands string
		usesFeed bool
	}{
		{"PSUBSCRIBE __key*", false}, // only del and expired
		{"CONFIG SET notify-keyspace-events KEA\r\nSUBSCRIBE news", false},
		{"CLIENT TRACKING ON OPTIN\r\nGET k", false},
		{"CLIENT TRACKING ON\r\nGET k", true},
		{"PSUBSCRIBE __key*", true},
	} {
		c := visit(t, r.Ring[0].Doors()[0])
		fmt.Fprintf(c, "HELLO 3\r\n%s\r\nPING\r\n", step.commands)
		for replies := bufio.NewScanner(c); replies.Scan() && replies.Text() != "+PONG"; {
		}
		check(step.commands, step.usesFeed)
		c.Close()
		time.Sleep(11 * time.Second)
		check("after the client has left", false)
	}
}
