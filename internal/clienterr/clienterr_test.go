package clienterr_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/chordkv/chord/internal/clienterr"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc"
)

func TestClassifyHidesInternalKeys(t *testing.T) {
	for _, cause := range []error{node.ErrNotReady, node.ErrStoreFull, rpc.ErrClosed} {
		failed := &rpc.OpError{Op: `put "\x00chord.block\x00abc"`, Write: true, Outcome: rpc.OutcomeUnknown, Err: cause}
		err := clienterr.Classify(failed)
		if want := fmt.Sprint("put a part of the value: outcome unknown: ", cause); err.Error() != want {
			t.Errorf("got %q, want %q", err, want)
		}
		if !errors.Is(err, cause) || !errors.Is(err, node.ErrUnknown) {
			t.Errorf("%q has lost a cause", err)
		}
		if got, want := errors.Is(err, clienterr.ErrUnavailable), cause == node.ErrNotReady; got != want {
			t.Errorf("%q matches ErrUnavailable: got %v, want %v", err, got, want)
		}
	}
}

// An overloaded program classifies thousands of refusals each second.
func TestClassifyingARefusalAllocatesOnce(t *testing.T) {
	refusal := &rpc.OpError{Op: `put "key"`, Write: true, Err: node.ErrNotReady}
	var err error
	if n := testing.AllocsPerRun(100, func() { err = clienterr.Classify(refusal) }); n > 1 || !errors.Is(err, clienterr.ErrUnavailable) {
		t.Errorf("got %q after %v allocations", err, n)
	}
}
