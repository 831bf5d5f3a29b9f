package feed

import (
	"reflect"
	"testing"

	"github.com/chordkv/chord/node/kv"
)

// A counter of memcached is changed either by an unsigned increment or by a put, which subscribers must not notice.
func TestUnsignedIncrementHasTheEventsOfAPut(t *testing.T) {
	eventsOf := func(op kv.Op) (e Events) {
		op.Key = []byte("k")
		e.AddWrite(&op, true)
		return e
	}
	put := eventsOf(kv.Op{Kind: kv.OpPut})
	if got := eventsOf(kv.Op{Kind: kv.OpIncrement, Unsigned: true}); !reflect.DeepEqual(got, put) {
		t.Errorf("got %v, want %v", got, put)
	}
	if got := eventsOf(kv.Op{Kind: kv.OpIncrement}); reflect.DeepEqual(got, put) {
		t.Errorf("a signed increment has the events of a put: %v", got)
	}
}
