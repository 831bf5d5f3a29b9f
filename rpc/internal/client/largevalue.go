package client

import (
	"bytes"
	"context"

	"github.com/chordkv/chord/rpc/internal/wire"
)

type largeValueKey struct{}

// ForLargeValue returns a context whose operations on the blocks and the upload record of the large value under key
// name that key to the server, so that a token for the key covers them. The key travels in the context because it must
// pass through every wrapper of Client.Do, and means nothing beyond the first server.
func ForLargeValue(ctx context.Context, key []byte) context.Context {
	return context.WithValue(ctx, largeValueKey{}, bytes.Clone(key)) // the batcher may outlive the caller's slice
}

// largeValueOf returns the key of the large value that key is a part of, or nil.
func largeValueOf(ctx context.Context, key []byte) []byte {
	if len(key) == 0 || key[0] != 0 { // spares ordinary keys the search of the context
		return nil
	}
	valueKey, _ := ctx.Value(largeValueKey{}).([]byte)
	if !wire.PartOfLargeValue(key, valueKey) {
		return nil
	}
	return valueKey
}
