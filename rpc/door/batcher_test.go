package door

import (
	"context"
	"errors"
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/node"
)

// Concurrent pops and writes keep their own deadlines, and a pop that is interrupted cancels only itself.
func TestRevisableRequestIsSentAlone(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		sent := make(chan map[string]context.Context, 3)
		b := Batcher{leading: true} // so that requests accumulate
		b.Each = func(ctx context.Context, ops []node.Op, _ func(int, node.Result, error)) {
			batch := make(map[string]context.Context)
			for _, op := range ops {
				batch[string(op.Key)] = ctx
			}
			sent <- batch
		}
		failed := make(chan error, 4)
		submit := func(ctx context.Context, timeout time.Duration, op node.Op) context.CancelFunc {
			ctx, cancel := context.WithTimeout(ctx, timeout)
			t.Cleanup(cancel)
			go func() {
				_, err := b.Do(ctx, op)
				failed <- err
			}()
			synctest.Wait()
			return cancel
		}
		revisable := WithRevisions(t.Context(), func(func()) ([]byte, func()) { return nil, func() {} })
		interrupt := submit(revisable, time.Minute, Program([]byte("pop"), nil, true))
		submit(revisable, time.Hour, Program([]byte("other pop"), nil, true))
		submit(t.Context(), 2*time.Second, node.Op{Kind: node.OpPut, Key: []byte("late")})
		b.leading = false
		giveUp := submit(t.Context(), time.Second, node.Op{Kind: node.OpPut, Key: []byte("early")})
		contexts := make(map[string]context.Context)
		for len(sent) > 0 {
			maps.Copy(contexts, <-sent)
		}
		interrupt()
		giveUp()
		synctest.Wait()
		if err := <-failed; !errors.Is(err, node.ErrUnknown) {
			t.Errorf("an abandoned write failed with %v", err)
		}
		for key, want := range map[string]time.Duration{
			"pop": time.Minute, "other pop": time.Hour, "late": 2 * time.Second, "early": 2 * time.Second,
		} {
			end, _ := contexts[key].Deadline()
			if err := contexts[key].Err(); time.Until(end) != want || (err != nil) != (key == "pop") {
				t.Errorf("%s has %v left (want %v) and the error %v", key, time.Until(end), want, err)
			}
		}
	})
}
