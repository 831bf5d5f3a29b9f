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

// auditor logs operator RPCs and refused RPCs. It never logs a key or a token, only the token's holder and creation
// time.
type auditor struct {
	log zerolog.Logger

	mu      sync.Mutex
	next    time.Time // the earliest time at which the next refusal may be logged
	skipped int       // refusals that were not logged since then
}

// refusalPause is the minimum interval between logged refusals, so that a caller cannot fill the disk with them.
const refusalPause = time.Second

// done logs a finished RPC if its method is audited, or if its handler denied it.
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

// refused logs a refused RPC, at most once per refusalPause.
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
