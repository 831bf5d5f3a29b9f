package server

import (
	"runtime"
	"testing"
	"time"

	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

// gRPC silently drops a response if the caller ends the stream during the send. The response must not stay in the
// backlog forever, or the caller's later calls would eventually block.
func TestForgottenAnswerCountsNoMore(t *testing.T) {
	conns := newCallers(ServerOptions{MaxUnread: 1 << 20}, 1<<20, nil, newLargeValues(1<<20))
	b := backlogOf(conns.TagConn(t.Context(), nil), chordv1.KVService_Get_FullMethodName)
	_, held, err := b.enter(t.Context(), 1, func(int) bool { return true })
	if err != nil {
		t.Fatal(err)
	}
	answer := countedAnswer{&chordv1.GetResponse{Value: make([]byte, 100<<10)}, b, held, nil}
	if _, err := (answerCodec{}).Marshal(answer); err != nil {
		t.Fatal(err)
	}
	holds := func() int {
		conns.kv.mu.Lock()
		defer conns.kv.mu.Unlock()
		return b.bytes
	}
	if holds() < 100<<10 {
		t.Fatalf("%d bytes are held for the answer", holds())
	}
	for deadline := time.Now().Add(20 * time.Second); holds() != 0; runtime.GC() {
		if time.Now().After(deadline) {
			t.Fatalf("%d bytes are held still", holds())
		}
	}
}
