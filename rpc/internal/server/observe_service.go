package server

import (
	"context"

	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

// Observer handles ObserveService requests. It must not block.
type Observer func(*chordv1.ObserveRequest) *chordv1.ObserveResponse

// observeService implements ObserveService.
type observeService struct {
	chordv1.UnimplementedObserveServiceServer
	observe Observer
}

// Observe returns the server's status and recent events.
func (o observeService) Observe(_ context.Context, request *chordv1.ObserveRequest) (*chordv1.ObserveResponse, error) {
	return o.observe(request), nil
}

// Status returns the response of AdminService.Status. ServerOptions.Admin must be set.
func (s *Server) Status() *chordv1.StatusResponse {
	m, _ := adminService{s: s, opts: *s.opts.Admin}.Status(context.Background(), nil) // it never fails
	return m
}
