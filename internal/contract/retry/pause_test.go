package retry_test

import (
	"testing"
	"time"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/contract/retry"
	"github.com/chordkv/chord/node/kv"
)

// A retry after ErrNoTime could find the memory free, start, and then miss its deadline.
func TestNoRetryWithoutTime(t *testing.T) {
	for err, want := range map[error]bool{kv.ErrQueued: true, contract.ErrNoTime: false} {
		var a retry.Attempts
		a.Fail(&kv.Op{Kind: kv.OpDelete}, err)
		if _, got := a.Pause(time.Second); got != want {
			t.Errorf("%v: got a retry: %v, want %v", err, got, want)
		}
	}
}
