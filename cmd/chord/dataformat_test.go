package main

import (
	"context"
	"testing"
	"time"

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

// oldFormatService ignores requests, and reports format 8 in the given stage.
type oldFormatService struct {
	operatorClient
	stage string
}

func (s oldFormatService) DataFormat(context.Context, *chordv1.DataFormatRequest, ...grpc.CallOption) (*chordv1.DataFormatResponse, error) {
	return &chordv1.DataFormatResponse{Format: 8, Stage: s.stage}, nil
}

// "chord data-format 8" succeeds only if the ring will keep that format.
func TestIgnoredHoldFails(t *testing.T) {
	for stage, wantHeld := range map[string]bool{"active": false, "waiting": false, "held": true} {
		a, _, _ := realApp()
		err := a.dataFormat(t.Context(), adminConn{operatorClient: oldFormatService{stage: stage}}, 8, time.Minute)
		if (err == nil) != wantHeld {
			t.Errorf("in the stage %s: got %v", stage, err)
		}
	}
}
