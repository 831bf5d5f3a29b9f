package main

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/chordkv/chord/rpc/access"
)

func TestSetAsideOnAnOlderServer(t *testing.T) {
	denied := func(text string) error { return failureOf(&access.Refusal{Text: text, Err: access.ErrDenied}) }
	for err, old := range map[error]bool{
		adminConn{}.failure(t.Context(), "export", time.Now(), status.Error(codes.Unimplemented, "")): true,
		denied("ann may not call /chord.v1.SetAsideService/ReadSetAside"):                             true,
		denied("ann may not do this: it requires an operator token"):                                  false,
	} {
		if got := explainSetAside(adminConn{}, err); strings.Contains(got.Error(), "older version") != old {
			t.Errorf("%v: got %v", err, got)
		}
	}
}
