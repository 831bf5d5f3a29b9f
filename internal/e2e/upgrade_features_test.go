package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// checkNewFeaturesRefused checks that an upgraded server refuses what commit a0ab3395 cannot store, and names a server
// that is still old.
func checkNewFeaturesRefused(t *testing.T, upgraded, old *chordd) {
	t.Helper()
	for _, command := range []string{"SELECT 16", "XADD events * field value"} {
		eventually(t, time.Minute, command+" is refused", func() error {
			reply, err := upgraded.redis(command)
			if err == nil {
				t.Fatalf("%s = %q although %s is old", command, reply, old.listen)
			}
			if !strings.Contains(err.Error(), old.listen) || !strings.Contains(err.Error(), "too old") {
				return fmt.Errorf("the error does not name %s: %w", old.listen, err)
			}
			return nil
		})
	}
}

// checkNewFeaturesWork uses those features through every server of an upgraded ring.
func checkNewFeaturesWork(t *testing.T, ring []*chordd) {
	t.Helper()
	const script = `EVAL "redis.call('SET', ARGV[1], 1) redis.call('INCR', 'calls') return #redis.call('KEYS', '*')" 0 `
	for i, d := range ring {
		if got, err := d.redis("SELECT 16", script+d.name); err != nil || got != fmt.Sprint(":", i+2) {
			t.Errorf("%s: the script counts %q keys, %v; want %d", d.name, got, err, i+2)
		}
		if got, err := d.redis("XADD events * field value", "XLEN events"); err != nil || got != fmt.Sprint(":", i+1) {
			t.Errorf("%s: the stream has %q entries, %v; want %d", d.name, got, err, i+1)
		}
	}
	if _, err := ring[0].redis("DEL events"); err != nil { // old builds cannot read a stream
		t.Error(err)
	}
}
