package doors_test

import (
	"testing"

	"github.com/chordkv/chord/tools/doors/servers"
)

// startRestartableRing is startSentinelRing for servers that keep their data. It passes args to every server.
func startRestartableRing(t *testing.T, args ...string) []*servers.Chordd {
	t.Helper()
	ring := startRing(t, append([]string{
		"--resp-single", "127.0.0.1:0", "--resp-sentinel", "127.0.0.1:0", "--resp-sentinel-name", "jobs=2", "--store", "pebble",
	}, args...)...)
	waitInSync(t, ring)
	return ring
}

// restart starts a killed server again, and waits until it has its keys back.
func restart(t *testing.T, server *servers.Chordd, ring []*servers.Chordd) {
	t.Helper()
	must(t, server.Restart())
	waitInSync(t, ring)
	waitOwnerNamed(t, ring)
}

func waitInSync(t *testing.T, ring []*servers.Chordd) {
	t.Helper()
	for _, server := range ring {
		eventually(t, func() error {
			_, err := runChord("status", "--check", "--server", server.Listen)
			return err
		})
	}
}
