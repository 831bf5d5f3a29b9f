package store

import "github.com/chordkv/chord/internal/storework"

func init() {
	storework.Digested = func(store any) int64 { return store.(*Memory).digested.Load() }
}
