package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/observe/doctor"
)

// TestClockSetBackAcrossAKill: a process that was killed comes back when its clock has been set back. It says so,
// writes nothing, and gives no version that it may have given when the clock is right again.
func TestClockSetBackAcrossAKill(t *testing.T) {
	fullTier(t)
	t.Parallel() // most of the time is waiting
	program, err := faulty()
	if err != nil {
		t.Fatal(err)
	}
	d := newChordd(t, "process", "--replicas", "1", "--write-quorum", "1", "--read-quorum", "1")
	d.program, d.faults = program, filepath.Join(t.TempDir(), "faults")
	d.start()
	waitReady(t, d)
	put := func(key string) output {
		return chord(t, "put", key, "value", "--server", d.listen, "--timeout", "5s")
	}
	if out := put("before"); out.code != 0 {
		t.Fatalf("%+v", out)
	}
	d.kill()
	d.suffer("clock -10s")
	d.start()
	waitReady(t, d)
	if out := put("refused"); out.code == 0 || !strings.Contains(out.stderr, "the clock was set back") {
		t.Errorf("with a clock that was set back: %+v", out)
	}
	if ready, err := d.get("/readyz?verbose"); err != nil || !strings.Contains(ready, "the clock was set back") {
		t.Errorf("/readyz says %v, %s", err, ready)
	}
	d.suffer()
	deadline := time.Now().Add(20 * time.Second)
	for {
		if put("after").code == 0 {
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("no write with the right clock: %s", d.tail(2000))
		}
		time.Sleep(100 * time.Millisecond)
	}
	if _, err := os.Stat(filepath.Join(d.data, "clock")); err != nil {
		t.Error(err)
	}
}

// TestAdviceAboutClocks: chord doctor names the process whose clock is wrong, and what it says helps.
func TestAdviceAboutClocks(t *testing.T) {
	fullTier(t)
	t.Parallel() // most of the time is waiting
	program, err := faulty()
	if err != nil {
		t.Fatal(err)
	}
	start := func(n int) []*chordd {
		ring := make([]*chordd, n)
		for i := range ring {
			ring[i] = newChordd(t, fmt.Sprintf("process %d of %d", i, n), "--vnodes", "2")
			ring[i].program, ring[i].faults = program, filepath.Join(t.TempDir(), "faults")
		}
		startAll(t, ring)
		return ring
	}
	advised := func(server, wrong *chordd, finding, advice string) {
		t.Helper()
		eventually(t, 20*time.Second, finding, func() error {
			var r doctor.Report
			if out := chord(t, "doctor", "--server", server.listen, "-o", "json"); json.Unmarshal([]byte(out.stdout), &r) != nil {
				return fmt.Errorf("%+v", out)
			}
			for _, f := range r.Findings {
				if f.ID == finding && f.Addr == wrong.listen && strings.Contains(f.Do[len(f.Do)-1].Text, advice) {
					return nil
				}
			}
			return fmt.Errorf("chord doctor says %+v", r)
		})
	}
	put := func(d *chordd, key string) {
		t.Helper()
		mustChord(t, "put", key, "value", "--server", d.listen)
	}

	three := start(3)
	three[1].suffer("clock 1h")
	advised(three[0], three[1], "clock-off", "synchronize the clock with NTP")
	put(three[0], "meanwhile")
	three[1].suffer() // as NTP does
	eventually(t, 20*time.Second, "no finding", func() error {
		if out := chord(t, "doctor", "--server", three[0].listen); strings.Contains(out.stdout, "clock") {
			return fmt.Errorf("%+v", out)
		}
		return nil
	})

	alone := start(1)[0]
	alone.suffer("clock 1h") // which nobody can know
	hour := time.Now().Add(30 * time.Minute).UnixMilli()
	eventually(t, 20*time.Second, "a version that is ahead", func() error {
		out := chord(t, "put", "ahead", "value", "--server", alone.listen)
		var millis int64
		if _, err := fmt.Sscanf(out.stdout+out.stderr, "ok: version %d.", &millis); err != nil || millis < hour {
			return fmt.Errorf("%v: %+v", err, out)
		}
		return nil
	})
	alone.suffer()
	advised(alone, alone, "clock", `delete the file "clock"`)
	alone.terminate(20 * time.Second)
	if err := os.Remove(filepath.Join(alone.data, "clock")); err != nil {
		t.Fatal(err)
	}
	for range 2 { // the second time, with what it has noted since
		alone.start()
		waitReady(t, alone)
		put(alone, "after")
		alone.terminate(20 * time.Second)
	}
}
