package doors_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// TestKilledUnderLoad kills one of three servers while clients increment and append through the other two.
func TestKilledUnderLoad(t *testing.T) {
	ring := startRing(t)
	l, stop := startLoad(t, ring[0].Resp, ring[1].Resp)
	l.wait(t, 300)
	ring[2].Kill()

	// Once the command-line client can write keys of every owner, the Redis frontend must be able to write them too.
	var pairs strings.Builder
	for i := range 200 {
		fmt.Fprintf(&pairs, "after:%d\tvalue\n", i)
	}
	file := filepath.Join(folder(t), "pairs.tsv")
	must(t, os.WriteFile(file, []byte(pairs.String()), 0o600))
	b, _ := programs()
	if out, err := b.Chord("import", file, "--server", ring[0].Listen, "--no-progress").CombinedOutput(); err != nil {
		t.Fatalf("chord import: %v\n%s", err, out)
	}
	c := goRedis(t, endpoint{"tcp", ring[0].Resp})
	for i := range 200 {
		if err := c.Set(t.Context(), fmt.Sprint("after:", i), "another", 0).Err(); err != nil {
			t.Errorf("the chord command can write, but the Redis frontend cannot: %v", err)
		}
	}

	l.wait(t, 300)
	stop()
	l.check(t, c)
}

// TestStoppedUnderLoad pauses one of three servers for ten seconds, like a migrating virtual machine, while clients
// increment and append through the other two.
func TestStoppedUnderLoad(t *testing.T) {
	ring := startRing(t)
	l, stop := startLoad(t, ring[0].Resp, ring[1].Resp)
	l.wait(t, 300)
	must(t, ring[2].Signal(syscall.SIGSTOP))
	time.Sleep(10 * time.Second) // the pause under test
	must(t, ring[2].Signal(syscall.SIGCONT))
	l.wait(t, 300)
	stop()
	l.check(t, goRedis(t, endpoint{"tcp", ring[0].Resp}))
}
