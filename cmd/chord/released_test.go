package main

import (
	"testing"

	"github.com/chordkv/chord/internal/released"
)

func TestReleasedCommands(t *testing.T) {
	released.CheckCommands(t, newRoot(newWorld().app))
}
