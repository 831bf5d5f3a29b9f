package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"
)

// A driver is a program in scripts/applications. scripts/applications.sh describes how to use it.
type driver struct {
	name, title string
	queue       bool          // it has a worker; otherwise each task is a write
	pause       time.Duration // between two tasks; the load is light so that the trials do not slow each other down
}

var drivers = []driver{
	{name: "celery", title: "Celery", queue: true, pause: 400 * time.Millisecond},
	{name: "bullmq", title: "BullMQ", queue: true, pause: 400 * time.Millisecond},
	{name: "sidekiq", title: "Sidekiq", queue: true, pause: 400 * time.Millisecond},
	{name: "goredis", title: "go-redis", pause: 100 * time.Millisecond},
}

// application is a running driver, and what it has done so far.
type application struct {
	driver
	processes []*process

	mu           sync.Mutex
	acknowledged []string
	done         map[string]bool
	progress     []time.Time // when each task was first done
}

// startApplication starts a driver, and submits tasks until sending is canceled.
func (t *trial) startApplication(ctx, sending context.Context, d driver, env []string) (*application, error) {
	a := &application{driver: d, done: map[string]bool{}}
	done, err := os.Create(filepath.Join(t.dir, d.name+".done"))
	if err != nil {
		return nil, err
	}
	go a.watch(ctx, done)
	env = append([]string{"FAILOVER=yes", "DONE=" + done.Name()}, env...)

	cmd := t.script(d.name, "send")
	input, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	acknowledgments, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	sender, err := t.start(cmd, d.name+".sender", env...)
	if err != nil {
		return nil, err
	}
	a.processes = append(a.processes, sender)
	go a.send(sending, input, bufio.NewScanner(acknowledgments))

	if d.queue {
		worker, err := t.start(t.script(d.name, "work"), d.name+".worker", env...)
		if err != nil {
			return nil, err
		}
		a.processes = append(a.processes, worker)
	}
	return a, nil
}

// send submits one task at a time, so that an outage is not followed by a burst.
func (a *application) send(ctx context.Context, input io.Writer, acknowledgments *bufio.Scanner) {
	for n := 1; sleep(ctx, a.pause) == nil; n++ {
		task := fmt.Sprint("task", n)
		if _, err := fmt.Fprintln(input, task); err != nil {
			return // the sender has exited, which the result reports
		}
		for acknowledgments.Text() != task { // libraries may print other lines
			if !acknowledgments.Scan() {
				return
			}
		}
		a.mu.Lock()
		a.acknowledged = append(a.acknowledged, task)
		a.mu.Unlock()
	}
}

// watch follows the file to which the driver appends finished tasks.
func (a *application) watch(ctx context.Context, file *os.File) {
	defer file.Close()
	var unread string
	for sleep(ctx, 50*time.Millisecond) == nil {
		more, _ := io.ReadAll(file) // an unreadable file shows as a lack of progress
		lines := strings.Split(unread+string(more), "\n")
		unread = lines[len(lines)-1]
		a.mu.Lock()
		for _, task := range lines[:len(lines)-1] {
			if !a.done[task] {
				a.done[task], a.progress = true, append(a.progress, time.Now())
			}
		}
		a.mu.Unlock()
	}
}

func (a *application) exited() bool {
	return slices.ContainsFunc(a.processes, (*process).exited)
}

// progressedSince reports whether the application has finished a task after the given time.
func (a *application) progressedSince(since time.Time) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.progress) > 0 && a.progress[len(a.progress)-1].After(since)
}

func (a *application) outage(from, to time.Time) outage {
	a.mu.Lock()
	defer a.mu.Unlock()
	o := longestOutage(a.progress, from, to)
	for _, p := range a.processes {
		if p.exited() {
			o.exited = true
			o.logTail += p.logTail()
		}
	}
	return o
}

// unfinished counts the acknowledged tasks that have not been done.
func (a *application) unfinished() loss {
	a.mu.Lock()
	defer a.mu.Unlock()
	return countLoss(a.acknowledged, a.done)
}

func (a *application) acknowledgedTasks() []string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Clone(a.acknowledged)
}
