package e2e

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

// listClients has one Redis client on each server. The clients share a queue, a large sorted set, and a script that
// appends to a log and counts its calls.
type listClients struct {
	ring    []*chordd
	stop    func()
	running sync.WaitGroup

	mu          sync.Mutex
	rounds      []int // by server, the rounds in which all commands succeeded
	pushed      []string
	logged      []string
	ranked      []string
	popped      []string
	unknownPops int // pops that failed, and may have removed an element
}

const logScript = `"redis.call('RPUSH', KEYS[1], ARGV[1]) return redis.call('HINCRBY', KEYS[2], 'calls', 1)"`

func startListClients(t *testing.T, ring []*chordd) *listClients {
	ctx, stop := context.WithCancel(t.Context())
	l := &listClients{ring: ring, stop: stop, rounds: make([]int, len(ring))}
	t.Cleanup(l.running.Wait)
	var fill strings.Builder
	for i := range 200 { // enough for several pages
		l.ranked = append(l.ranked, fmt.Sprintf("first-%0400d", i))
		fmt.Fprintf(&fill, " %d %s", i, l.ranked[i])
		if i%100 == 99 { // an inline command is limited to 64 KiB
			if _, err := ring[0].redis("ZADD board" + fill.String()); err != nil {
				t.Fatal(err)
			}
			fill.Reset()
		}
	}
	for server := range ring {
		l.running.Go(func() {
			for n := 0; ctx.Err() == nil; n++ {
				l.round(server, n)
				time.Sleep(25 * time.Millisecond)
			}
		})
	}
	return l
}

// round pushes an element, pops one every other time, adds it to the sorted set, and runs the script.
// It never retries.
func (l *listClients) round(server, n int) {
	c, err := dialLines(l.ring[server].resp)
	if err != nil {
		return
	}
	defer c.Close()
	element := fmt.Sprintf("%d-%0400d", server, n) // large enough that the lists get pages
	note := func(list *[]string, element string) {
		l.mu.Lock()
		defer l.mu.Unlock()
		*list = append(*list, element)
	}
	if reply, _ := c.ask("RPUSH queue " + element); !strings.HasPrefix(reply, ":") {
		return
	}
	note(&l.pushed, element)
	if n%2 == 0 {
		reply, err := c.ask("LPOP queue")
		if err == nil && strings.HasPrefix(reply, "$") {
			reply, err = c.line() // the queue is not empty, because this client has just pushed
		}
		if err != nil || strings.HasPrefix(reply, "-") {
			l.mu.Lock()
			defer l.mu.Unlock()
			l.unknownPops++
			return
		}
		note(&l.popped, reply)
	}
	if reply, _ := c.ask(fmt.Sprint("ZADD board ", n*37%200, " ", element)); !strings.HasPrefix(reply, ":") {
		return
	}
	note(&l.ranked, element)
	if reply, _ := c.ask("EVAL " + logScript + " 2 {jobs}log {jobs}counts " + element); !strings.HasPrefix(reply, ":") {
		return
	}
	note(&l.logged, element)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.rounds[server]++
}

// waitForProgress waits until every client has completed some more rounds.
func (l *listClients) waitForProgress(t *testing.T) {
	t.Helper()
	l.mu.Lock()
	clear(l.rounds)
	l.mu.Unlock()
	eventually(t, time.Minute, "the clients of all servers make progress", func() error {
		l.mu.Lock()
		defer l.mu.Unlock()
		if slices.Min(l.rounds) < 10 {
			return fmt.Errorf("they have completed %v rounds", l.rounds)
		}
		return nil
	})
}

// end stops the clients, and checks that nothing was lost or applied twice.
func (l *listClients) end(t *testing.T) {
	t.Helper()
	l.stop()
	l.running.Wait()
	var queue, log, board []string
	eventually(t, time.Minute, "the lists are read", func() (err error) {
		if queue, err = l.ring[0].redisList("LRANGE queue 0 -1"); err != nil {
			return err
		}
		if log, err = l.ring[0].redisList("LRANGE {jobs}log 0 -1"); err != nil {
			return err
		}
		if board, err = l.ring[0].redisList("ZRANGE board 0 -1"); err != nil {
			return err
		}
		// A script whose client gave up may still commit between the two reads.
		calls, err := l.ring[0].redis("HGET {jobs}counts calls")
		if err == nil && calls != strconv.Itoa(len(log)) {
			err = fmt.Errorf("the script counted %s calls, but logged %d", calls, len(log))
		}
		return err
	})
	wantOnce(t, "queue", l.pushed, append(queue, l.popped...), l.unknownPops)
	wantOnce(t, "log", l.logged, log, 0)
	wantOnce(t, "sorted set", l.ranked, board, 0)
	t.Logf("%d pushes, %d pops, %d failed pops, %d scripts", len(l.pushed), len(l.popped), l.unknownPops, len(l.logged))
}

// wantOnce checks that found has no duplicates, and lacks at most mayLack of the acknowledged elements.
func wantOnce(t *testing.T, name string, acknowledged, found []string, mayLack int) {
	t.Helper()
	seen := make(map[string]bool)
	for _, element := range found {
		if seen[element] {
			t.Errorf("%s: %s appears twice", name, element)
		}
		seen[element] = true
	}
	if lost := slices.DeleteFunc(slices.Clone(acknowledged), func(e string) bool { return seen[e] }); len(lost) > mayLack {
		t.Errorf("%s: %d acknowledged elements are missing, want at most %d", name, len(lost), mayLack)
	}
}

// redisList returns the elements of a command's reply. They must not contain line breaks.
func (d *chordd) redisList(command string) (elements []string, err error) {
	c, err := dialLines(d.resp)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	reply, err := c.ask(command)
	if err != nil {
		return nil, err
	}
	n, err := strconv.Atoi(strings.TrimPrefix(reply, "*"))
	if err != nil {
		return nil, fmt.Errorf("%s: %s", command, reply)
	}
	for i := range 2 * n { // a length, and then the element
		line, err := c.line()
		if err != nil {
			return nil, err
		}
		if i%2 == 1 {
			elements = append(elements, line)
		}
	}
	return elements, nil
}
