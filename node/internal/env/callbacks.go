package env

import (
	"context"
	"time"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// callbacks has forms of the most frequent RPCs that need no task. Where kv.Peers does not offer them, a caller
// runs the blocking form in a new task instead.
//
// A method never blocks. It calls its callback once per outcome, later or on another task, and the callback must not
// block either. A call may take a few tens of milliseconds to notice that ctx has ended. The caller must not modify the
// arguments again, unless the call has succeeded. After a success, the list that the callback gets is valid only until
// the callback returns.
type callbacks interface {
	// StartExchange is kv.Exchanger.Exchange. If mayWait is set, the message may wait up to 50 ms for the next.
	StartExchange(ctx context.Context, to kv.Member, parts []kv.Part, mayWait bool, done func([]kv.PartAnswer))
	// Flush ends the wait of the messages that StartExchange holds for the server at addr.
	Flush(addr string)
	// StartFetch is kv.Peers.Fetch without a ballot.
	StartFetch(ctx context.Context, to kv.Member, wants []kv.Want, done func([]kv.Found, error))
	// StartConfirm is kv.Confirmer.Confirm.
	StartConfirm(ctx context.Context, to kv.Member, ranges []kv.OwnedRange, done func(refused []bool, err error))
	// StartAll is kv.Gatherer.DoAll with a timeout, for the operations with the given indexes. It copies them before it
	// returns. The calls of answer may be concurrent, and get an index into ops.
	StartAll(ctx context.Context, timeout time.Duration, to ring.Ref, ops []kv.Op, indexes []int, answer func(int, kv.Result, error))
}

// callbacksOf returns the callback forms of the RPCs, or nil. It passes peers to its own method, so that an
// implementation can tell that a wrapper has embedded it, and decline to bypass that wrapper.
func callbacksOf(peers kv.Peers) callbacks {
	offer, ok := peers.(interface{ Callbacks(given kv.Peers) any })
	if !ok {
		return nil
	}
	offered := offer.Callbacks(peers)
	if offered == nil {
		return nil
	}
	return offered.(callbacks) // the compiler cannot compare the two sides, and a mismatch must not go unnoticed
}
