package env

import (
	"testing"
	"time"
)

func TestPausesFollowLatency(t *testing.T) {
	var l latencies
	var now Stamp
	serve := func(n int, took time.Duration) {
		for range n {
			now += Stamp(took)
			l.observe(now-Stamp(took), now)
		}
	}
	want := func(factor float64, when string, n int, took time.Duration) {
		t.Helper()
		l.beginBatch()
		serve(n, took)
		l.endBatch(now)
		if got := l.restFactor(now); got != factor {
			t.Errorf("%s: got a pause of %v times the work, want %v", when, got, factor)
		}
	}
	const usual = 100 * time.Microsecond
	want(0.1, "the usual latency is unknown", 1, usual)
	serve(3*windowSamples-1, usual)
	serve(1, time.Second) // an outlier
	want(0, "clients are hardly delayed", 1000, 2*usual)
	want(2, "clients are delayed", 1000, 3*usual)
	serve(2*windowSamples, 3*usual)
	want(2, "another transfer delays clients during the pauses", 1000, 3*usual)
	want(1, "clients have recovered", 100, usual)
	now += Stamp(2 * calmTime)
	want(0, "clients have left", 0, 0)
	now += Stamp(calmTime)
	serve(2*windowSamples, 10*usual)
	want(0, "clients are as slow without a transfer", 1000, 10*usual)
}

func TestTurnsAreFairAndLimited(t *testing.T) {
	var q turns
	var begun string
	tasks := make(map[rune]*turn)
	for _, step := range []struct {
		change func(*turn, int) []func()
		tasks  string
		limit  int
		want   string
	}{
		{q.join, "abcde", 2, "ab"},
		{q.leave, "ac", 1, "ab"}, // c gives up waiting
		{q.leave, "b", 1, "abd"},
		{q.join, "f", 2, "abde"},
	} {
		for _, name := range step.tasks {
			if tasks[name] == nil {
				tasks[name] = &turn{func() { begun += string(name) }}
			}
			for _, wake := range step.change(tasks[name], step.limit) {
				wake()
			}
		}
		if begun != step.want {
			t.Fatalf("after %q: %q have begun, want %q", step.tasks, begun, step.want)
		}
	}
}

// A transfer begins before the first window is full. One slow operation in a pause must not hide later delays.
func TestSlowOperationInAnEarlyPause(t *testing.T) {
	var l latencies
	now := Stamp(1)
	operate := func(took time.Duration) {
		l.observe(now, now+Stamp(took))
		now += Stamp(took)
	}
	for range windowSamples / 2 {
		operate(2 * time.Millisecond)
	}
	l.beginBatch()
	l.endBatch(now)
	operate(6 * time.Millisecond)
	l.beginBatch()
	operate(12 * time.Millisecond)
	if l.restFactor(now) == 0 {
		t.Errorf("an operation of 12 ms causes no pause, because the usual latency is %v instead of 2 ms", l.usual)
	}
}

// A few clients remain after a peak load. The latency of that peak must not hide the delays of a later transfer.
func TestUsualLatencyFallsAfterPeak(t *testing.T) {
	for unfinished := range windowSamples {
		var l latencies
		now := Stamp(time.Second)
		serve := func(n int, interval, took time.Duration) {
			for range n {
				now += Stamp(interval)
				l.observe(now-Stamp(took), now)
			}
		}
		serve(2*windowSamples+unfinished, sampleInterval, 200*time.Millisecond)
		serve(2*knownSamples, 100*time.Millisecond, 2*time.Millisecond)
		l.beginBatch()
		serve(1, 100*time.Millisecond, 50*time.Millisecond)
		if l.restFactor(now) == 0 {
			t.Fatalf("an operation of 50 ms causes no pause, because the usual latency is %v instead of 2 ms", l.usual)
		}
	}
}
