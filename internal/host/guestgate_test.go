package host

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/node"
)

func TestGuestsWaitForTheUpgrade(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		var other node.Greeting
		g := &guestGate{surveying: semaphore.NewWeighted(1)}
		g.members = func(context.Context) ([]string, error) { return []string{"other"}, nil }
		g.greet = func(context.Context, []string) []node.Greeting {
			if other.Asked = "other"; other.Err == nil {
				g.greeted(other.Asked, &other.Hello)
			}
			return []node.Greeting{other}
		}
		down, upgraded := node.Greeting{Err: node.ErrUnreachable}, node.Greeting{Hello: node.Hello{KnowsGuests: true}}
		for i, step := range []struct {
			after time.Duration
			other node.Greeting
			want  string
		}{
			{0, down, "may run an older release"},
			{surveyFor, node.Greeting{}, "other runs an older release"},
			{surveyFor, down, "may run an older release"},
			{unknownReleaseFor - time.Second, down, "may run an older release"},
			{surveyFor, down, "<nil>"},
			{0, upgraded, "<nil>"},
			{0, down, "<nil>"},
			{0, node.Greeting{}, "other runs an older release"},
		} {
			time.Sleep(step.after)
			other = step.other
			if got := fmt.Sprint(g.check(t.Context())); !strings.Contains(got, step.want) {
				t.Errorf("step %d: got %s, want %s", i, got, step.want)
			}
		}
	})
}

// A known server may be down for long, and must not keep guests out then.
func TestGuestGateForgetsDepartedServers(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		g, hello := &guestGate{known: func() []string { return []string{"asleep"} }}, &node.Hello{KnowsGuests: true}
		g.greeted("asleep", hello)
		g.greeted("departed", hello)
		time.Sleep(2 * handshakeFor)
		g.greeted("new", hello)
		g.greeted("newer", hello)
		for addr, want := range map[string]bool{"asleep": true, "departed": false, "new": true} {
			if got := g.isUpgraded(addr); got != want {
				t.Errorf("%s: got %v, want %v", addr, got, want)
			}
		}
	})
}
