package address

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/node"
)

// oneOther is a Ring with one other member.
type oneOther struct {
	Ring
	gate     *Gate
	greeting node.Greeting
}

func (oneOther) Members(context.Context) ([]string, error) { return []string{"other"}, nil }

func (r oneOther) Greet(context.Context, []string) []node.Greeting {
	if r.greeting.Asked = "other"; r.greeting.Err == nil {
		r.gate.Greeted(r.greeting.Asked, &r.greeting.Hello)
	}
	return []node.Greeting{r.greeting}
}

func TestGuestsWaitForTheUpgrade(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		g := NewGate(func() []string { return nil })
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
			if got := fmt.Sprint(g.check(t.Context(), oneOther{gate: g, greeting: step.other})); !strings.Contains(got, step.want) {
				t.Errorf("step %d: got %s, want %s", i, got, step.want)
			}
		}
	})
}

// A known server may be down for long, and must not keep guests out then.
func TestGuestGateForgetsDepartedServers(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		g, hello := NewGate(func() []string { return []string{"asleep"} }), &node.Hello{KnowsGuests: true}
		g.Greeted("asleep", hello)
		g.Greeted("departed", hello)
		time.Sleep(2 * handshakeFor)
		g.Greeted("new", hello)
		g.Greeted("newer", hello)
		for addr, want := range map[string]bool{"asleep": true, "departed": false, "new": true} {
			if got := g.isUpgraded(addr); got != want {
				t.Errorf("%s: got %v, want %v", addr, got, want)
			}
		}
	})
}
