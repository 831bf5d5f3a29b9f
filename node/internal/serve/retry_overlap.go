package serve

import (
	"fmt"

	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
)

// A sender that gets no response sends its request again, so several attempts of one request can be at the owner at the
// same time. The owner executes them one at a time, each until it has been answered, so that the next attempt can find
// out what the previous one did. If they ran concurrently, one attempt could report that a condition had failed while
// another was taking effect (mutant.MessagesOverlap).

// enterRequest lets a write start, unless another attempt of its request is in flight. The owner's own writes need no
// such check, because the latch of their transaction or turn already serializes them.
func (s *Server) enterRequest(o *owned) bool {
	if o.holdsRequest || o.Reads() || o.by != nil || o.Request == (kv.RequestID{}) || mutant.MessagesOverlap.On() {
		return true
	}
	o.holdsRequest = s.replica.Requests().Enter(o.Request, o.place, o.Deadline)
	return o.holdsRequest
}

// awaitRequest waits until enterRequest succeeds. If that takes too long, the outcome of the request is unknown,
// because the other attempt may still succeed.
func (s *Server) awaitRequest(o *owned) error {
	ctx, cancel := s.Runtime.WithTimeout(s.Context, s.Config.ReplicaTimeout)
	defer cancel()
	// Bound: ctx has a deadline. Each iteration follows the end of another attempt.
	for {
		entered := s.enterRequest(o)
		if entered {
			return nil
		}
		err := s.Runtime.Await(ctx, func(wake func()) { s.replica.Requests().WhenLeft(o.Request, wake) })
		if err != nil {
			return fmt.Errorf("%w: another attempt of this request is still in flight", kv.ErrUnknown)
		}
	}
}
