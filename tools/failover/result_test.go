package main

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestLongestOutage(t *testing.T) {
	at := func(second int) time.Time { return time.Unix(int64(second), 0) }
	for name, c := range map[string]struct {
		progress []int // the trial lasts from 100 to 160
		want     string
	}{
		"before the first progress": {[]int{10, 130, 150, 159}, "30.0"},
		"in the middle":             {[]int{101, 110, 155, 160}, "45.0"},
		"until the end":             {[]int{101, 120, 170}, ">40"},
		"no progress":               {nil, ">60"},
	} {
		var progress []time.Time
		for _, second := range c.progress {
			progress = append(progress, at(second))
		}
		if got := longestOutage(progress, at(100), at(160)).String(); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestJudge(t *testing.T) {
	const limit = 10 * time.Second
	acceptable := func() result {
		r := result{outages: make([]outage, len(drivers)), jobs: make([]loss, len(drivers))}
		r.outages[0].length, r.jobs[0].lost = limit, jobsInFlight
		return r
	}
	if err := acceptable().judge(limit); err != nil {
		t.Errorf("a result at the limits is rejected: %v", err)
	}
	for want, spoil := range map[string]func(*result){
		"Celery made no progress": func(r *result) { r.outages[0].length++ },
		"Celery did not run":      func(r *result) { r.jobs[0].lost++ },
		"Sidekiq has exited":      func(r *result) { r.outages[2].exited = true },
		"1 of 3 acknowledged writes are lost": func(r *result) {
			r.writes = countLoss([]string{"a", "b", "c"}, setOf([]string{"a", "c", "unacknowledged"}))
		},
	} {
		r := acceptable()
		spoil(&r)
		if err := r.judge(limit); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestExitIsReportedWithItsCause(t *testing.T) {
	cmd := exec.Command("sh", "-c", "echo banner; seq 1000; echo cause >&2; exit 1")
	worker, err := start(cmd, filepath.Join(t.TempDir(), "worker.log"))
	if err != nil {
		t.Fatal(err)
	}
	<-worker.ended
	a := &application{processes: []*process{worker}}
	r := result{outages: []outage{a.outage(time.Now(), time.Now())}}
	err = r.judge(time.Minute)
	if err == nil || !strings.Contains(err.Error(), "1000\ncause") || strings.Contains(err.Error(), "banner") {
		t.Errorf("got %v, want only the end of the log", err)
	}
}
