package keylock

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chordkv/chord/internal/testutil/raced"
)

func TestLocksAreGrantedInOrderAndForgotten(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		var table Table
		unlock, _ := table.Lock(t.Context(), "k")
		var order []int
		for i, key := range []string{"k", "k", "other", "k"} {
			go func() {
				unlock, _ := table.Lock(t.Context(), key)
				order = append(order, i)
				unlock()
			}()
			synctest.Wait()
		}
		brief, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := table.Lock(brief, "k"); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v for a lock that is held", err)
		}
		unlock()
		synctest.Wait()
		for range 20 {
			unlock, err := table.Lock(brief, "k")
			if err != nil {
				t.Fatalf("got %v for a free lock", err)
			}
			unlock()
		}
		if !slices.Equal(order, []int{2, 0, 1, 3}) || len(table.byKey) > 0 {
			t.Errorf("the order was %v, and %d locks remain", order, len(table.byKey))
		}
	})
}
