package burst

import "context"

// Receiver is implemented by a context whose creator handles answers faster in groups. Bursts on different goroutines
// may overlap. Neither method blocks.
type Receiver interface {
	// BeginBurst allows the receiver to postpone its work until the matching call of EndBurst. The caller must not
	// block in between.
	BeginBurst()
	EndBurst()
}

// Begin starts a burst, if ctx itself is a Receiver. The caller must call EndBurst on the result, which is never nil.
func Begin(ctx context.Context) Receiver {
	r, ok := ctx.(Receiver)
	if !ok {
		return nobody{}
	}
	r.BeginBurst()
	return r
}

type nobody struct{}

func (nobody) BeginBurst() {}
func (nobody) EndBurst()   {}
