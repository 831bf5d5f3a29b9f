package main

import (
	"context"

	"google.golang.org/grpc"

	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

// DataFormat describes a ring in format 9, which a large key keeps from returning to format 8. A request for format 9
// finds it waiting for a server that is down.
func (f *fakeAdmin) DataFormat(_ context.Context, request *chordv1.DataFormatRequest, _ ...grpc.CallOption) (*chordv1.DataFormatResponse, error) {
	if request.GetFormat() == 9 {
		return &chordv1.DataFormatResponse{Format: 8, Stage: "fencing", WaitingFor: []string{"10.0.0.3:7400"}}, f.err
	}
	const refusal = `10.0.0.2:7400 holds keys above 1024 bytes or values above 1048576 bytes (1, including "photo")`
	return &chordv1.DataFormatResponse{Format: 9, Stage: "active", Refusal: refusal}, f.err
}
