package deadline

import (
	"context"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/raced"
)

func TestContextsEndWithinTheSlack(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		s := Source{Timeout: time.Second, Slack: 10 * time.Millisecond}
		distinct := map[context.Context]bool{}
		for range 110 {
			ctx := s.After(time.Now())
			distinct[ctx] = true
			end, _ := ctx.Deadline()
			if left := time.Until(end); left > s.Timeout || left < s.Timeout-s.Slack {
				t.Errorf("the context has %v left", left)
			}
			time.Sleep(time.Millisecond)
		}
		if len(distinct) != 10 {
			t.Errorf("got %d contexts, want 10", len(distinct))
		}
		for ctx := range distinct {
			<-ctx.Done()
		}
	})
}

func TestShared(t *testing.T) {
	ctx := (&Source{Timeout: time.Hour}).After(time.Now())
	canceled, cancel := context.WithCancel(ctx)
	cancel()
	if got := Shared(canceled); got != ctx || got.Err() != nil {
		t.Errorf("of a canceled child: got %v, want %v", got, ctx)
	}
	shorter, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for _, other := range []context.Context{shorter, context.WithoutCancel(ctx), context.Background()} {
		if got := Shared(other); got != nil {
			t.Errorf("of %v: got %v, want nil", other, got)
		}
	}
}
