package serve

import (
	"fmt"

	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
)

// A client that gets no answer sends its request again, so several messages of one request may be at the owner at the
// same time. The owner carries out one of them at a time, up to its answer. The next one then finds what has become of
// the request: side by side, one could be refused while another takes effect.

// enterRequest starts a write, unless another attempt of its request is in flight. A transaction's writes are already
// serialized by its tag.
func (s *Server) enterRequest(o *owned) bool {
	if o.holdsRequest || o.Reads() || o.by != nil || o.Request == (kv.RequestID{}) || mutant.MessagesOverlap.On() {
		return true
	}
	o.holdsRequest = s.replica.Requests().Enter(o.Request, o.place, o.Deadline)
	return o.holdsRequest
}

// awaitRequest waits until a write can begin.
func (s *Server) awaitRequest(o *owned) error {
	ctx, cancel := s.Runtime.WithTimeout(s.Context, s.Config.ReplicaTimeout)
	defer cancel()
	// Bound: the deadline of ctx; each turn follows the answer to another message.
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
