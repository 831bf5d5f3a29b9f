package store

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/chordkv/chord/internal/testutil/raced"
)

// Syncs of the old and the new log overlap when the store switches logs. Each sync counts with its own duration.
func TestSyncsAtTheSameTime(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		s := &syncs{slowed: make(chan struct{}, 1)}
		wait := func(d time.Duration) func() error {
			return func() error {
				time.Sleep(d)
				return nil
			}
		}
		for range 100 {
			go func() { _ = s.time(wait(60 * time.Millisecond)) }()
			go func() { _ = s.time(wait(90 * time.Millisecond)) }()
			time.Sleep(50 * time.Millisecond)
			if took := s.slow(); took > 0 {
				t.Fatalf("a disk whose syncs take 60 and 90 ms is slow: %v", took)
			}
		}
		synctest.Wait()
		time.Sleep(time.Second)
	})
}
