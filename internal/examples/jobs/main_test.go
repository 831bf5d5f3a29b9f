package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chordkv/chord"
)

// Two workers join while the first one works, and then the first one stops. Every job runs once, and its result is
// stored.
func TestWorkersSplitTheJobs(t *testing.T) {
	client := chord.Test(t, 1)[0].Client
	began := time.Now()
	var mu sync.Mutex
	doneBy, counts := map[string]string{}, map[string]int{}
	var workers sync.WaitGroup
	defer workers.Wait()
	all, stopAll := context.WithCancel(t.Context())
	defer stopAll()
	start := func(ctx context.Context, name string) {
		do := func(job string) []byte {
			mu.Lock()
			if doneBy[job] != "" {
				t.Errorf("%s runs %s after %s", name, job, doneBy[job])
			}
			doneBy[job] = name
			counts[name]++
			everyoneWorks := len(counts) == 3
			mu.Unlock()
			if !everyoneWorks { // slow down, so that jobs remain for the others, but finish each batch within the lease
				time.Sleep(min(time.Since(began)/20, 50*time.Millisecond))
			}
			return []byte(name)
		}
		workers.Go(func() {
			w := &worker{client: client, name: name, do: do, log: log.New(io.Discard, "", 0)}
			if err := w.serve(ctx); err != nil {
				t.Error(err)
			}
		})
	}
	waitFor := func(what string, condition func() bool) {
		t.Helper()
		for deadline := time.Now().Add(time.Minute); ; time.Sleep(time.Millisecond) {
			mu.Lock()
			done := condition()
			mu.Unlock()
			if done {
				return
			}
			if time.Now().After(deadline) {
				t.Fatalf("timed out waiting until %s", what)
			}
		}
	}
	first, stopFirst := context.WithCancel(all)
	defer stopFirst()
	start(first, "ann")
	waitFor("one worker works", func() bool { return len(counts) == 1 })
	start(all, "bob")
	start(all, "cat")
	waitFor("three workers work", func() bool { return len(counts) == 3 })
	stopFirst()
	waitFor("all jobs have run", func() bool { return len(doneBy) == jobs })
	stopAll()
	workers.Wait()

	stored := map[string]string{}
	for e, err := range client.Scan(t.Context(), "jobs/{") {
		if err != nil {
			t.Fatal(err)
		}
		_, name, _ := strings.Cut(e.Key, "}/")
		stored[name] = string(e.Value)
	}
	for i := range 10_000 {
		if job := fmt.Sprint("job-", i); stored[job] == "" || stored[job] != doneBy[job] {
			t.Fatalf("%s was done by %q, but its result is %q", job, doneBy[job], stored[job])
		}
	}
}
