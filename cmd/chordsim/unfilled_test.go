package main

import (
	"testing"

	"github.com/chordkv/chord/internal/testutil/clitest"
)

func TestUnfilledFlags(t *testing.T) {
	w := newWorld()
	clitest.RefusesUnfilled(t, newRoot(&w.app), func(args ...string) (int, string) {
		code := w.chordsim(t.Context(), args...)
		return code, w.err.String()
	})
}
