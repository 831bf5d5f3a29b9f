package client

import (
	"bytes"
	"context"

	"github.com/chordkv/chord/rpc/internal/wire"
)

type largeValueKey struct{}

// ForLargeValue returns a context for operations on the blocks and the upload record of the large value under key.
// Those operations name the key to the server, so that a token for the key also covers them. The key is stored in the
// context because it must pass through every wrapper of Client.Do, and only the first server needs it.
func ForLargeValue(ctx context.Context, key []byte) context.Context {
	return context.WithValue(ctx, largeValueKey{}, bytes.Clone(key)) // the batcher may outlive the caller's slice
}

// largeValueOf returns the key of the large value that key is a part of, or nil.
func largeValueOf(ctx context.Context, key []byte) []byte {
	if len(key) == 0 || key[0] != 0 { // ordinary keys skip the context lookup
		return nil
	}
	valueKey, _ := ctx.Value(largeValueKey{}).([]byte)
	if !wire.PartOfLargeValue(key, valueKey) {
		return nil
	}
	return valueKey
}
