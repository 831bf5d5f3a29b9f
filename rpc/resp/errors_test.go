package resp

import (
	"fmt"
	"testing"

	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/door"
	rpcwire "github.com/chordkv/chord/rpc/internal/wire"
)

// The reply for a key without a quorum names the servers that are down. Its prefix does not make clients resend their
// pipeline.
func TestClosedKeyNamesWhoIsMissed(t *testing.T) {
	b, c := node.Member{Addr: "10.0.0.2:7400"}, node.Member{Addr: "10.0.0.3:7400"}
	closed := &node.ClosedError{Arc: ring.Arc{Through: ring.ID{0x80}}, Keep: []node.Member{{Addr: "10.0.0.1:7400"}, b, c}, Missed: []node.Member{b, c}}
	got := failureOf(fmt.Errorf("get: %w", closed))
	want := redis.Error("UNAVAILABLE " + closed.Error() + "; nothing was applied")
	if got != want {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}

// Who is refused at once because the owner is silent reads that, unless the write may have taken effect before.
func TestSilentOwnerIsNamed(t *testing.T) {
	silent := fmt.Errorf("increment: %w: 10.0.0.2:7400", node.ErrSilent)
	for err, want := range map[error]redis.Error{silent: errSilent, fmt.Errorf("%w: %w", node.ErrUnknown, silent): redis.ErrUnknown} {
		if got := failureOf(err); got != want {
			t.Errorf("%v: got %q, want %q", err, got, want)
		}
	}
}

// A command that times out behind a large transaction on another server does not blame the replicas.
func TestQueuedCommandNamesTheEarlierOne(t *testing.T) {
	remote, _, err := rpcwire.Wire{}.Failure(node.ErrQueued)
	if err != nil {
		t.Fatal(err)
	}
	if got, want := failureOf(remote), failures[door.Unavailable]; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestInvalidRequestGivesOnlyTheReason(t *testing.T) {
	err := fmt.Errorf(`10.0.0.2:7400: change together "c": %w: the transaction is too large`, node.ErrInvalid)
	if got := failureOf(err); got != "ERR the transaction is too large" {
		t.Errorf("got %q", got)
	}
}

func TestChangingCollectionAdvisesARetry(t *testing.T) {
	unknown := fmt.Errorf("%w: %w", node.ErrUnknown, collection.ErrStale)
	for err, want := range map[error]redis.Error{collection.ErrStale: errChanging, unknown: redis.ErrUnknown} {
		if got := failureOf(err); got != want {
			t.Errorf("%v: got %q, want %q", err, got, want)
		}
	}
}
