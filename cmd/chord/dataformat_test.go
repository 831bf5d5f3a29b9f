package main

import (
	"context"

	"google.golang.org/grpc"

	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

// DataFormat describes a ring in format 8 whose switch to format 7 waits for a server that is down.
func (f *fakeAdmin) DataFormat(_ context.Context, request *chordv1.DataFormatRequest, _ ...grpc.CallOption) (*chordv1.DataFormatResponse, error) {
	if request.GetFormat() == 7 {
		return &chordv1.DataFormatResponse{Format: 7, Stage: "stopping", WaitingFor: []string{"10.0.0.3:7400"}}, f.err
	}
	return &chordv1.DataFormatResponse{Format: 8, Stage: "active"}, f.err
}
