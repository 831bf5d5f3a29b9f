package host

import (
	"context"
	"sync"
	"testing"
	"time"

	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

// A leave that does not come to its end, for which the server waits, keeps the process no longer than --stop-timeout.
//
// It runs in real time, because the second leave waits for a mutex, which would stop a virtual clock.
func TestStopEndsLeave(t *testing.T) {
	t.Parallel()
	cfg := DefaultConfig()
	cfg.Listen, cfg.Gossip, cfg.Admin, cfg.Store, cfg.StopTimeout = "127.0.0.1:0", Off, Off, StoreMemory, 10*time.Millisecond
	p, err := startProcess(t.Context(), cfg, Options{}, false)
	if err != nil {
		t.Fatal(err)
	}
	if err := p.member.joiner().Enter(t.Context()); err != nil {
		t.Fatal(err)
	}
	var tasks sync.WaitGroup
	defer tasks.Wait()
	handingOver := make(chan struct{})
	tasks.Go(func() {
		_ = p.member.leave(p.ending, func(ctx context.Context) error { close(handingOver); <-ctx.Done(); return ctx.Err() })
	})
	<-handingOver
	admin := chordv1.NewAdminServiceClient(dial(t, p.local.Addr))
	impatient, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if _, err := admin.Leave(impatient, &chordv1.LeaveRequest{}); err == nil { // the server waits on
		t.Error("a second leave does not wait for the first")
	}
	stopped := make(chan error, 1)
	go func() { stopped <- p.stop(t.Context(), nil) }()
	select {
	case err := <-stopped:
		if err != nil {
			t.Error(err)
		}
	case <-time.After(testTimeout):
		t.Error("the process waits for the leave")
		p.end()
	}
}
