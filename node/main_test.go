//go:build !mutants

package node_test

import (
	"testing"

	"github.com/chordkv/chord/internal/testutil/ballast"
)

func TestMain(m *testing.M) { ballast.Run(m) }
