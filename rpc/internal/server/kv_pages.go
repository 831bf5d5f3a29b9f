package server

import (
	"context"
	"errors"

	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/access"
	"github.com/chordkv/chord/rpc/internal/client"
	"github.com/chordkv/chord/rpc/internal/gate"
)

// deletesPage reports whether op must pass collection.CheckDelete. A server that forwards op has already checked it.
func deletesPage(by *access.Grant, op *node.Op) bool {
	return collection.NeedsCheck(op) && gate.IsClient(by)
}

// readsPage reports whether op reads a page of a large collection with a token that covers only some keys. The page's
// key does not tell whether the token covers the collection.
func readsPage(by *access.Grant, op *node.Op) bool {
	_, page := collection.OfPage(op.Key)
	return page && op.Kind == node.OpGet && by.Role == access.Client && !by.MayRead(op.Key)
}

// readPage executes an operation for which readsPage is true.
func (s *Server) readPage(ctx context.Context, by *access.Grant, op node.Op) (node.Result, error) {
	if err := s.checkSize(op); err != nil {
		return node.Result{}, err
	}
	p, err := s.process()
	if err != nil {
		return node.Result{}, err
	}
	if !p.Ready() {
		return node.Result{}, node.ErrNotReady
	}
	do := func(ops []node.Op) []node.Answer { return client.DoAll(ctx, p.Do, ops) }
	r, err := collection.ReadPage(do, op.Key, by.MayRead)
	if errors.Is(err, collection.ErrStale) {
		return node.Result{}, node.ErrNotReady // the client retries
	}
	if op.Bare {
		r.Value = nil
	}
	return r, err
}
