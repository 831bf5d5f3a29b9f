package serve

import (
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/node/internal/env"
	"github.com/chordkv/chord/node/internal/replica"
	"github.com/chordkv/chord/node/kv"
)

// A record may be stored after one wait has timed out, while the watch is reading the key. That record must end the
// next wait immediately.
func TestStirredBetweenTwoWaits(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		e := &env.Env{Runtime: kv.NewLive(), Config: &kv.Config{RepairInterval: time.Minute}}
		s := &Server{Env: e, replica: &replica.Replica{Env: e}}
		key := []byte("k")
		w := s.replica.Watches().Add(string(key))
		for range 3 {
			if s.awaitChange(t.Context(), w, 0) {
				t.Fatal("woken by nothing")
			}
			s.replica.Stir([]kv.Record{{Key: key}})
			if !s.awaitChange(t.Context(), w, 0) {
				t.Fatal("a change was slept through")
			}
		}
	})
}
