package channels_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/rpc/channels"
	"github.com/chordkv/chord/rpc/door"
)

// heeded returns how many processes tell of keys.
func (w *world) heeded() (n int) {
	for _, b := range w.buses {
		if b.Heeded() {
			n++
		}
	}
	return n
}

// Every process knows whether anybody wants to hear of keys, and tells in their order what has become of them.
func TestEvents(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		w := newWorld(t, 10)
		listen(t, w.buses["p01"], channels.Channel, "news")
		listen(t, w.buses["p01"], channels.Pattern, "n*")
		unrelated := listen(t, w.buses["p04"], channels.Pattern, "*")
		listen(t, w.buses["p01"], channels.Shard, "__keyevent@0__:del")
		if n := w.heeded(); n != 0 {
			t.Errorf("%d processes tell of keys, and nobody wants to know", n)
		}
		del, all := channels.Topic{Name: "__keyevent@0__:del"}, channels.Topic{Kind: channels.Pattern, Name: "__key*"}
		one := listen(t, w.buses["p03"], del.Kind, del.Name)
		if n := w.heeded(); n != 10 {
			t.Errorf("%d processes tell of keys, want 10", n)
		}
		every := listen(t, w.buses["p04"], all.Kind, all.Name)
		var want []string
		for i := range 3000 {
			key := fmt.Sprint(i)
			w.buses["p07"].Gone([]byte(key), false)
			want = append(want, key)
		}
		w.buses["p07"].Gone([]byte("x"), true)
		w.buses["p07"].Gone([]byte(door.DatabasePrefix(2)+"y"), false)
		w.buses["p07"].Gone([]byte(door.Reserved+"block"), false)
		time.Sleep(time.Second)
		hears(t, one, want...)
		hears(t, unrelated)
		if got := fmt.Sprint(every.take()[6000:]); got != "[expired x del y]" {
			t.Errorf("heard %s", got)
		}
		w.buses["p03"].Unsubscribe(one, del)
		w.buses["p04"].Unsubscribe(every, all)
		time.Sleep(time.Minute)
		if n := w.heeded(); n != 0 {
			t.Errorf("%d processes go on telling", n)
		}
		late := w.join(t, "p99")
		listen(t, w.buses["p03"], del.Kind, del.Name)
		if time.Sleep(2 * time.Second); !late.Heeded() {
			t.Error("a process that has come later does not tell of keys")
		}
	})
}
