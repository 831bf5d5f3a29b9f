package channels_test

import (
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/rpc/channels"
)

// TestMessagesBeforeConfirmation checks that a client gets what is published while its subscription waits for a server
// that hangs: once each, in order, and after the confirmations. Celery waits forever for a result that it has missed.
func TestMessagesBeforeConfirmation(t *testing.T) {
	large := strings.Repeat("x", 2<<20)
	for name, tt := range map[string]struct {
		first  string
		prompt bool // the backlog is too large to keep waiting
	}{"small": {"first", false}, "large": {large, true}} {
		t.Run(name, func(t *testing.T) {
			raced.Bubble(t, func(t *testing.T) {
				w := newWorld(t, 3)
				bus, other := w.buses["p00"], w.buses["p01"]
				e := listen(t, bus, channels.Channel, "old")
				publish(other, "nothing", "")
				w.set(func() { w.mute["p02"] = true })
				confirmed := make(chan error, 1)
				go func() {
					topics := []channels.Topic{{Name: "result"}, {Name: "result"}, {Name: "old"}}
					confirmed <- bus.Subscribe(e, topics, func(channels.Topic) {
						e.Hear(&channels.News{Message: &channels.Message{Text: []byte("ok")}})
					})
				}()
				time.Sleep(100 * time.Millisecond)
				publish(bus, "old", "as before")
				reused := []byte(tt.first)
				if n := bus.Publish([]*channels.Message{{Channel: []byte("result"), Text: reused}})[0]; n != 1 {
					t.Errorf("%d receivers, want 1", n)
				}
				clear(reused)
				publish(other, "result", "second")
				if got := len(confirmed) == 1; got != tt.prompt {
					t.Errorf("confirmed early: %v, want %v", got, tt.prompt)
				}
				if err := <-confirmed; err != nil {
					t.Fatal(err)
				}
				publish(bus, "result", "third")
				hears(t, e, "as before", "ok", "ok", "ok", tt.first, "second", "third")
			})
		})
	}
}
