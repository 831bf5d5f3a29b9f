package scriptsearch

import (
	"context"
	"time"

	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

const (
	// callTimeout is how long a server that hangs can delay a client.
	callTimeout = time.Second
	// maxDuration limits a Search whose commands have a long timeout, or none.
	maxDuration = 10 * time.Second

	// Together, these limits bound the memory of the sources that are in flight.
	maxWalks = 16 // at the same time, for all clients
	maxCalls = 8  // at the same time, for one walk
)

// Search serves commands that the server had all received when the Search began. A script that is missing for one of
// them may therefore be missing for the others, and a pipeline asks for it only once. A Search must not serve later
// commands, because their client may have loaded the script in the meantime. It is not safe for concurrent use.
type Search struct {
	service  *Service
	deadline time.Time
	missing  map[string]bool // by digest
	failed   map[string]bool // by address; these servers are not asked again
}

// Begin returns a Search that uses at most half of the time that ctx has left. The commands need the rest.
func (s *Service) Begin(ctx context.Context) *Search {
	duration := maxDuration
	if deadline, ok := ctx.Deadline(); ok {
		duration = min(duration, time.Until(deadline)/2)
	}
	return &Search{service: s, deadline: time.Now().Add(duration), missing: map[string]bool{}, failed: map[string]bool{}}
}

// Find returns the source of the script with a lowercase digest, if a server that responds in time has it.
func (s *Search) Find(ctx context.Context, digest string) (source []byte, found bool) {
	if s.missing[digest] || !time.Now().Before(s.deadline) {
		return nil, false
	}
	response := s.walk(ctx, &chordv1.ScriptRequest{Digest: digest})
	s.missing[digest] = !response.GetFound()
	return response.GetSource(), response.GetFound()
}

// Flush empties the caches of the servers that respond in time.
func (s *Search) Flush(ctx context.Context) { s.walk(ctx, &chordv1.ScriptRequest{Flush: true}) }

type outcome struct {
	addr     string
	response *chordv1.ScriptResponse
	err      error
}

// walk sends a request to all servers, until one has found the script. It returns that server's response, or nil.
func (s *Search) walk(ctx context.Context, request *chordv1.ScriptRequest) *chordv1.ScriptResponse {
	ctx, cancel := context.WithDeadline(ctx, s.deadline)
	defer cancel()
	select {
	case s.service.walks <- struct{}{}:
		defer func() { <-s.service.walks }()
	case <-ctx.Done():
		return nil
	}

	// The walk starts at this server, where another client may have fetched the script during the wait.
	outcomes := make(chan outcome, maxCalls)
	outcomes <- outcome{response: s.service.respond(request)}
	seen := map[string]bool{s.service.addr: true}
	var queue []string
	// Bound: each server is called at most once, and none after the deadline.
	for calls := 1; calls > 0; {
		o := <-outcomes
		calls--
		if o.err != nil {
			s.failed[o.addr] = true
		} else if o.response.GetFound() {
			return o.response
		}
		for _, addr := range o.response.GetNeighbors() {
			if !seen[addr] && !s.failed[addr] {
				seen[addr], queue = true, append(queue, addr)
			}
		}
		for ; calls < maxCalls && len(queue) > 0 && ctx.Err() == nil; calls++ {
			go s.service.ask(ctx, queue[0], request, outcomes)
			queue = queue[1:]
		}
	}
	return nil
}

func (s *Service) ask(ctx context.Context, addr string, request *chordv1.ScriptRequest, outcomes chan<- outcome) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	response, err := s.call(ctx, addr, request)
	outcomes <- outcome{addr, response, err}
}
