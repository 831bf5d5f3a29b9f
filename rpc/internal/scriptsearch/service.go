package scriptsearch

import (
	"context"
	"slices"

	"github.com/chordkv/chord/internal/redis/lua"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
)

// Process is the local server's view of the ring.
type Process interface {
	Nodes() []ring.Ref
	Neighbors(node ring.ID) (ring.View, error)
}

// Call sends a request to the server at addr. It must return when ctx ends.
type Call func(ctx context.Context, addr string, request *chordv1.ScriptRequest) (*chordv1.ScriptResponse, error)

// Service shares the script cache of one server. It is safe for concurrent use.
type Service struct {
	chordv1.UnimplementedScriptServiceServer
	addr    string
	cache   *lua.Scripts
	process Process
	call    Call
	walks   chan struct{} // semaphore
}

// New returns the service of the server at addr.
func New(addr string, cache *lua.Scripts, process Process, call Call) *Service {
	return &Service{addr: addr, cache: cache, process: process, call: call, walks: make(chan struct{}, maxWalks)}
}

// Script implements ScriptService.
func (s *Service) Script(_ context.Context, request *chordv1.ScriptRequest) (*chordv1.ScriptResponse, error) {
	return s.respond(request), nil
}

func (s *Service) respond(request *chordv1.ScriptRequest) *chordv1.ScriptResponse {
	if request.GetFlush() {
		s.cache.Flush()
	}
	if p := s.cache.Find(request.GetDigest()); p != nil {
		return &chordv1.ScriptResponse{Found: true, Source: p.Source}
	}
	return &chordv1.ScriptResponse{Neighbors: s.neighbors()}
}

func (s *Service) neighbors() (addrs []string) {
	for _, n := range s.process.Nodes() {
		view, err := s.process.Neighbors(n.ID)
		if err != nil {
			continue // the virtual node has not joined yet
		}
		if !view.Pred.IsZero() {
			addrs = append(addrs, view.Pred.Addr)
		}
		for _, successor := range view.Succs {
			addrs = append(addrs, successor.Addr)
		}
	}
	slices.Sort(addrs)
	return slices.Compact(addrs)
}
