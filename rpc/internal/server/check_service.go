package server

import (
	"context"

	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

// Listener receives self-check notes from another server. It must not block.
type Listener func(*chordv1.TellRequest) *chordv1.TellResponse

// checkService implements CheckService.
type checkService struct {
	chordv1.UnimplementedCheckServiceServer
	tell Listener
}

// Tell receives self-check notes from another server.
func (c checkService) Tell(_ context.Context, request *chordv1.TellRequest) (*chordv1.TellResponse, error) {
	return c.tell(request), nil
}
