package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// When expired keys fill the store, chord status and chord doctor say so, and do not advise deleting keys.
func TestTombstonesFillMemory(t *testing.T) {
	fullTier(t)
	t.Parallel()
	d := newChordd(t, "server", "--vnodes", "1", "--gossip", "off", "--store", "memory", "--max-memory", "1Mi")
	d.enableFrontends()
	d.start()
	waitReady(t, d)
	commands := make([]string, 2000)
	for i := range commands {
		commands[i] = fmt.Sprintf("SET %0900d 1 PX 1", i)
	}
	if _, err := d.redis(commands...); err == nil || !strings.HasPrefix(err.Error(), "-OOM") {
		t.Fatalf("filling the store returned %v, want -OOM", err)
	}
	eventually(t, time.Minute, "status and doctor report the tombstones", func() error {
		said := mustChord(t, "status", "--server", d.listen) + chord(t, "doctor", "--server", d.listen).stdout
		words := strings.Join(strings.Fields(said), " ")
		missing := func(want string) bool { return !strings.Contains(words, want) }
		if slices.ContainsFunc([]string{"kept for 5m0s", "tombstones of deleted and expired keys take"}, missing) || !missing("delete keys") {
			return fmt.Errorf("they print:\n%s", said)
		}
		return nil
	})
}
