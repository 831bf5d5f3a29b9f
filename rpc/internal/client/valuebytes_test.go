package client

import (
	"errors"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/contract/lateness"
	"github.com/chordkv/chord/internal/load"
	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/internal/wire"
)

const testValue = 100_000

// room returns how many more values may be in flight.
func (v *valueBytes) room(s *serverValues) (n int) {
	for ; !v.excessive(s, testValue); n++ {
		v.begin(s, testValue)
	}
	for range n {
		v.end(s, testValue, time.Now(), wire.ErrOverloaded)
	}
	return n
}

func TestValuesInFlightFollowTheRate(t *testing.T) {
	const free, interval = freeValueBytes/testValue + 1, time.Millisecond
	for _, latency := range []time.Duration{time.Millisecond, time.Second} {
		raced.Bubble(t, func(t *testing.T) {
			var v valueBytes
			var s, near serverValues
			v.begin(&near, minBulkValue)
			v.end(&near, minBulkValue, time.Now(), nil)
			if got := v.room(&s); got != free {
				t.Errorf("at first, %d values fit, want %d", got, free)
			}
			for range 10_000 {
				time.Sleep(interval)
				v.begin(&s, testValue)
				v.end(&s, testValue, time.Now().Add(-latency), nil)
			}
			if got, want := v.room(&s), int((latency+valueQueueing)/interval); got < want-5 || got > want+5 {
				t.Errorf("with a latency of %v, %d values fit, want %d", latency, got, want)
			}
			time.Sleep(5 * time.Second)
			if got := v.room(&s); got != free {
				t.Errorf("after a stall, %d values fit, want %d", got, free)
			}
		})
	}
}

func TestExcessOfValuesHoldsBackOnlyItsCause(t *testing.T) {
	const writes = 32
	for name, test := range map[string]struct {
		size, own, others int
		refused           bool
	}{
		"large":                {testValue, testValue, 0, false},
		"large among many":     {testValue, 1 << 28, 1 << 28, true},
		"another server hangs": {testValue, testValue, 1 << 28, false},
		"small among many":     {minBulkValue - 1, 1 << 28, 1 << 28, false},
	} {
		raced.Bubble(t, func(t *testing.T) {
			a := attempts{c: &Client{lateness: lateness.Unmeasured{}}, op: node.Op{Value: make([]byte, test.size)}, deadline: time.Now().Add(time.Second)}
			s, patience := &server{admission: newAdmission()}, load.ForOperation(time.Now(), time.Second)
			for values, size := range map[*serverValues]int{&s.values: test.own, new(serverValues): test.others} {
				programValues.begin(values, size)
				defer programValues.end(values, size, time.Now(), wire.ErrOverloaded)
			}
			var err error
			for i := 0; i < writes && err == nil; i++ {
				_, _, err = a.awaitTurn(t.Context(), s, patience)
			}
			if errors.Is(err, wire.ErrOverloaded) != test.refused {
				t.Errorf("%s: got %v", name, err)
			}
		})
	}
}
