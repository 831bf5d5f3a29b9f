package chunk_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/chunk"
)

// offlineRing answers like a peer that works offline, and whose writes replace values of the ring.
type offlineRing struct{ *fakeRing }

func (o offlineRing) Do(ctx context.Context, op node.Op) (node.Result, error) {
	r, err := o.fakeRing.Do(ctx, op)
	r.Offline, r.Replaced = true, nil
	return r, err
}

// The ring serves the old value until the replay, and the peer may have its quorum again at any moment.
func TestOfflineUploadKeepsOldBlocks(t *testing.T) {
	f := newRing(smallBlock)
	upload(t, f, "k", pseudo(3*smallBlock, 1))
	before, data := f.blocks(), pseudo(3*smallBlock, 2)
	if _, err := chunk.Upload(t.Context(), offlineRing{f}, []byte("k"), bytes.NewReader(data), int64(len(data)), chunk.Options{}); err != nil {
		t.Fatal(err)
	}
	wantBlocks(t, f, 2*before)
}

// staleManifest answers like a peer that has a quorum for the blocks again, but not yet for the value's key.
type staleManifest struct {
	*fakeRing
	copied node.Result
}

func (s staleManifest) Do(ctx context.Context, op node.Op) (node.Result, error) {
	if string(op.Key) == "k" {
		return s.copied, nil
	}
	return s.fakeRing.Do(ctx, op)
}

// The ring has freed the blocks of a value that the peer's copy still has. Nothing is corrupt.
func TestOutdatedOfflineValueIsUnavailable(t *testing.T) {
	f := newRing(smallBlock)
	upload(t, f, "k", pseudo(3*smallBlock, 1))
	copied := get(t, f, "k")
	copied.Offline = true
	upload(t, f, "k", pseudo(3*smallBlock, 2))
	v, err := chunk.Open(staleManifest{f, copied}, []byte("k"), copied, chunk.Options{})
	if err != nil {
		t.Fatal(err)
	}
	if err := v.Download(t.Context(), io.Discard, 0); !errors.Is(err, node.ErrConsistency) {
		t.Errorf("got %v, want a missing quorum", err)
	}
}

// A peer that lacks a block says so, and must not be asked to wait for all replicas.
func TestPartialOfflineValueFailsAtOnce(t *testing.T) {
	f := newRing(smallBlock)
	upload(t, f, "k", pseudo(3*smallBlock, 1))
	v, err := chunk.Open(partialCopy{f, t}, []byte("k"), get(t, f, "k"), chunk.Options{})
	if err != nil {
		t.Fatal(err)
	}
	if err := v.Download(t.Context(), io.Discard, 0); !errors.Is(err, node.ErrConsistency) || !strings.Contains(err.Error(), "lacks a part") {
		t.Errorf("got %v", err)
	}
}

// partialCopy answers like a peer that works offline, and has no blocks.
type partialCopy struct {
	*fakeRing
	t *testing.T
}

func (p partialCopy) Do(ctx context.Context, op node.Op) (node.Result, error) {
	if op.Level == node.LevelAll {
		p.t.Error("the download waits for all replicas")
	}
	if chunk.Internal(op.Key) {
		return node.Result{Offline: true}, nil
	}
	return offlineRing{p.fakeRing}.Do(ctx, op)
}
