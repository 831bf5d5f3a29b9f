package frontend

import (
	"context"
	"net"
	"testing"

	"github.com/chordkv/chord/rpc/door"
)

// halves is an asyncSession that takes all of its input.
type halves struct{ starts, finishes bool }

func (h *halves) Start(context.Context, []byte, *door.Run) bool     { return h.starts }
func (h *halves) Finish(*door.Run) (int, bool)                      { return 1, h.finishes }
func (*halves) Serve(_ context.Context, in []byte, _ *door.Run) int { return len(in) }
func (*halves) Close()                                              {}

// A run that has begun when the Gate closes is completed, because its writes may have been sent. The next run is not
// started, by an event loop or otherwise.
func TestGateClosesDuringAsyncRun(t *testing.T) {
	for _, inner := range []halves{{}, {starts: true}, {starts: true, finishes: true}} {
		g := NewGate(GateConfig{Timeout: DefaultRespTimeout})
		s := g.Guard(Resp, func(net.Conn) door.Session { return &inner })(nil)
		async, in := s.(asyncSession), []byte("x")
		var r door.Run
		taken, finished := 0, false
		started := async.Start(t.Context(), in, &r)
		g.epoch.Add(2) // it has closed and opened again
		if started {
			taken, finished = async.Finish(&r)
		}
		if !finished {
			taken = s.Serve(t.Context(), in, &r)
		}
		if started != inner.starts || taken != 1 || r.Close {
			t.Errorf("%+v: started %t, took %d bytes, closes %t", inner, started, taken, r.Close)
		}
		started = async.Start(t.Context(), in, &r)
		taken = s.Serve(t.Context(), in, &r)
		if started || taken != 0 || !r.Close {
			t.Errorf("%+v: the next run started %t, took %d bytes, closes %t", inner, started, taken, r.Close)
		}
	}
}
