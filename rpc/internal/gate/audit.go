package gate

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/rs/zerolog"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/chordkv/chord/rpc/access"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// auditor logs who does what to the ring, and who is refused: never a key or a token, only whose it is and when it was
// made.
type auditor struct {
	log zerolog.Logger

	mu      sync.Mutex
	next    time.Time // when a refusal is logged again
	skipped int       // refusals since the last one
}

// refusalPause is how long after a refusal no other is logged, so that nobody can fill the disk.
const refusalPause = time.Second

// done logs a call that was accepted, if it is one to be logged.
func (a *auditor) done(ctx context.Context, method string, err error) {
	by := TokenOf(ctx)
	if by == nil {
		by = &access.Token{}
	}
	switch {
	case errors.Is(err, access.ErrDenied):
		a.refused(ctx, by, method, err)
	case rights[method]&audited != 0:
		a.line(ctx, by, method, err).Msg("operator call")
	}
}

// refused logs a call that was refused, but not each of many.
func (a *auditor) refused(ctx context.Context, by *access.Token, method string, err error) {
	a.mu.Lock()
	now := time.Now()
	if now.Before(a.next) {
		a.skipped++
		a.mu.Unlock()
		return
	}
	skipped := a.skipped
	a.next = now.Add(refusalPause)
	a.skipped = 0
	a.mu.Unlock()
	a.line(ctx, by, method, err).Int("others", skipped).Msg("request denied")
}

func (a *auditor) line(ctx context.Context, by *access.Token, method string, err error) *zerolog.Event {
	line := a.log.Info().Bool("audit", true).Str("call", method)
	if from, ok := peer.FromContext(ctx); ok {
		line.Stringer("from", from.Addr)
	}
	line.Str("who", by.Grant.ID())
	if !by.Made.IsZero() {
		line.Time("token_made", by.Made)
	}
	return line.Stringer("result", status.Code(wire.OwnStatus(err)))
}
