package pace_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/base/pace"
	"github.com/chordkv/chord/internal/testutil/raced"
)

func TestWaitsEndWithTheTimeASignalOrTheContext(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		began, wake := time.Now(), make(chan struct{}, 1)
		pace.Wake(wake)
		pace.Wake(wake) // merges with the first
		for _, want := range []time.Duration{0, time.Second} {
			if active := pace.Pause(ctx, time.Second, wake); !active || time.Since(began) != want {
				t.Errorf("got %v after %v, want true after %v", active, time.Since(began), want)
			}
		}
		for _, d := range []time.Duration{time.Hour, 0} {
			if err := pace.Sleep(ctx, d); !errors.Is(err, context.DeadlineExceeded) || time.Since(began) != time.Minute {
				t.Errorf("sleep for %v: got %v after %v, want the deadline after a minute", d, err, time.Since(began))
			}
		}
	})
}

func TestEveryKeepsItsRateUntilTheContextEnds(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 7*time.Second)
		defer cancel()
		began := time.Now()
		var got []float64
		for range pace.Every(ctx, 2*time.Second) {
			got = append(got, time.Since(began).Seconds())
			time.Sleep(time.Second / 2)
		}
		if want := []float64{2, 4, 6}; !slices.Equal(got, want) {
			t.Errorf("got ticks at %v seconds, want %v", got, want)
		}
	})
}
