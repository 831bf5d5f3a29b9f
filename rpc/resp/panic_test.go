package resp

import (
	"context"
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/testutil/doortest"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
)

// buggy is a ring that panics for a key.
type buggy struct{ door.Ring }

func (r buggy) Do(ctx context.Context, op node.Op) (node.Result, error) {
	if string(op.Key) == "bug" {
		panic("a bug")
	}
	return r.Ring.Do(ctx, op)
}

// A panic comes out where the server of the connections catches it, on whatever goroutine it was.
func TestPanic(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		p := doortest.New(t)
		d := newDoor(t, p, Config{Keys: door.NewKeys(buggy{p})})
		for _, send := range []string{
			"get bug\r\n",
			"mget a bug\r\n",
			"append bug x\r\n",
			"append a x\r\nappend bug x\r\nget bug\r\nget b\r\n",
			"multi\r\nset bug 1\r\nincr bug\r\nexec\r\n",
		} {
			replyBytes := func() (replyBytes any) {
				defer func() { replyBytes = recover() }()
				d.direct(t).send(send)
				return nil
			}()
			if text, _ := replyBytes.(string); !strings.Contains(text, "a bug") {
				t.Errorf("%q: got %v, want the panic", send, replyBytes)
			}
		}
		if got := d.talk(t).say("append a x\r\nget b\r\n"); !strings.HasPrefix(got, ":") {
			t.Errorf("others are answered %q", got)
		}
	})
}
