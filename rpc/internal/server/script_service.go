package server

import (
	"context"
	"sync/atomic"

	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

// scriptService implements ScriptService. The script cache belongs to the Redis frontend, which is created after the
// Server.
type scriptService struct {
	chordv1.UnimplementedScriptServiceServer
	cache atomic.Pointer[chordv1.ScriptServiceServer]
}

func (s *scriptService) Script(ctx context.Context, request *chordv1.ScriptRequest) (*chordv1.ScriptResponse, error) {
	cache := s.cache.Load()
	if cache == nil {
		return new(chordv1.ScriptResponse), nil // the server has no scripts
	}
	return (*cache).Script(ctx, request)
}
