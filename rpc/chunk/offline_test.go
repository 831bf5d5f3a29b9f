package chunk_test

import (
	"bytes"
	"context"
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
