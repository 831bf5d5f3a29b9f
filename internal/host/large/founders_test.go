package large

import (
	"testing"
	"time"

	"github.com/chordkv/chord/internal/host"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/internal/testutil/testtier"
)

// Founders that start together connect to their partners and to a few others, but not to all their successors.
func TestFoundersConnectToFewOthers(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Bubble(t, func(t *testing.T) {
		c := found(t, 64, host.DefaultConfig)
		early := c.measure(10*time.Second, nil, func() {})
		t.Log(early)
		atMost(t, "connections of a founder", early.connections.mean, 110)
	})
}
