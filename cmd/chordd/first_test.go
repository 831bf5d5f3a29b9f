package main

import (
	"context"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/chordkv/chord/internal/testutil/freeport"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

// The first process of a ring takes writes by itself, also after a restart. From the moment in which another keeps its
// keys, too, both know that for good, whenever they crash: neither serves without the other.
func TestFirstProcess(t *testing.T) {
	var listen, data [2]string
	for i := range listen {
		listen[i], data[i] = freeport.Take(t), filepath.Join(t.TempDir(), "data")
	}
	start := func(i int, more ...string) *daemon {
		return startChild(t, append([]string{"--listen", listen[i], "--gossip", "127.0.0.1:0", "--admin", "off", "--vnodes", "2", "--data", data[i]}, more...)...)
	}
	first := start(0)
	first.ready(t)
	first.await(t, "this ring has one server, so keys are not replicated; add servers with --join "+listen[0])
	put(t, listen[0], "first", "value")
	crash(t, first)

	first = start(0)
	first.ready(t)
	put(t, listen[0], "second", "value")
	second := start(1, "--join", listen[0])
	second.ready(t)
	admin := chordv1.NewAdminServiceClient(dial(t, listen[0]))
	for deadline := time.Now().Add(testTimeout); ; time.Sleep(10 * time.Millisecond) {
		if s, err := admin.Status(t.Context(), &chordv1.StatusRequest{}); err == nil && !s.GetAlone() {
			break
		}
		if time.Now().After(deadline) {
			t.Fatal("the second process keeps no copies")
		}
	}
	crash(t, first, second)

	start(0).await(t, "not a member of the ring yet; retrying")
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	_, err := chordv1.NewKVServiceClient(dial(t, listen[0])).Put(ctx, &chordv1.PutRequest{Key: []byte("third"), Request: make([]byte, 16)})
	if status.Code(err) != codes.Unavailable {
		t.Errorf("put at one of two processes: %v, want it refused", err)
	}
	start(1).ready(t)
	put(t, listen[0], "third", "value")
	for _, key := range []string{"first", "second", "third"} {
		wantValue(t, listen[1], key, "value")
	}
}

func crash(t *testing.T, daemons ...*daemon) {
	t.Helper()
	for _, d := range daemons {
		d.signal(syscall.SIGKILL)
		d.exit(t)
	}
}
