package e2e

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/redis/stream"
)

// TestConsumerGroupSurvivesFailover runs producers and 20 workers on all servers, and kills the stream's owner twice
// and another server once. Every acknowledged entry must reach a worker, and none may be delivered as new twice.
func TestConsumerGroupSurvivesFailover(t *testing.T) {
	fullTier(t)
	t.Parallel()
	ring := make([]*chordd, 3)
	for i := range ring {
		ring[i] = newChordd(t, fmt.Sprint("server ", i), "--vnodes", "4", "--resp-timeout", longRespTimeout.String())
		ring[i].enableFrontends()
	}
	startAll(t, ring)
	waitSettled(t, ring...)
	if _, err := dialRedis(t, ring[0]).do("XGROUP CREATE orders g 0 MKSTREAM"); err != nil {
		t.Fatal(err)
	}

	l := &streamLedger{t: t, added: make(map[string]string), received: make(map[string]string), fresh: make(map[string]bool)}
	producing, stopProducers := context.WithCancel(t.Context())
	working, stopWorkers := context.WithCancel(t.Context())
	var producers, workers sync.WaitGroup
	defer func() { stopProducers(); stopWorkers(); producers.Wait(); workers.Wait() }()
	for i := range 23 {
		c := &streamClient{ring: ring, at: i, name: fmt.Sprint("client-", i)}
		if i < 20 {
			workers.Go(func() { l.work(working, c) })
		} else {
			producers.Go(func() { l.produce(producing, c) })
		}
	}

	for _, offset := range []int{0, 1, 0} {
		l.waitForProgress()
		owner := lookupOwner(t, ring[0], "orders")
		at := slices.IndexFunc(ring, func(d *chordd) bool { return d.listen == owner }) + offset
		victim := ring[at%len(ring)]
		victim.kill()
		l.waitForProgress()
		l.slow.Store(true)
		victim.start("--join", ring[(at+1)%len(ring)].listen)
		waitReady(t, victim)
		waitSettled(t, ring...)
		l.slow.Store(false)
	}
	stopProducers()
	producers.Wait()
	check := &streamClient{ring: ring}
	defer check.close()
	eventually(t, 2*time.Minute, "drained", func() error {
		if pending, err := check.do("XPENDING orders g"); err != nil || pending[0] != "0" {
			return fmt.Errorf("XPENDING: %v, %v", pending, err)
		}
		return l.missing()
	})
}

// streamLedger records what producers and workers were told.
type streamLedger struct {
	t    *testing.T
	slow atomic.Bool // saves CPU time while the test waits for the ring

	mu              sync.Mutex
	added, received map[string]string // payloads by ID
	fresh           map[string]bool   // IDs that were read with ">"
}

func (l *streamLedger) produce(ctx context.Context, c *streamClient) {
	defer c.close()
	var last stream.ID
	for n := 0; ctx.Err() == nil; n++ {
		if l.slow.Load() {
			time.Sleep(100 * time.Millisecond)
		}
		payload := fmt.Sprint(c.name, "-", n, strings.Repeat("x", 300))
		reply, err := c.do("XADD orders * payload " + payload)
		if err != nil {
			continue // the entry was not acknowledged
		}
		id, _ := stream.ParseID([]byte(reply[0]), 0)
		l.mu.Lock()
		if !last.Less(id) || l.added[reply[0]] != "" {
			l.t.Errorf("%s: ID %v after %v is not new", c.name, id, last)
		}
		last, l.added[reply[0]] = id, payload
		l.mu.Unlock()
	}
}

// work reads and acknowledges entries. After a failure it first reads its pending entries again.
func (l *streamLedger) work(ctx context.Context, c *streamClient) {
	defer c.close()
	for from := ">"; ctx.Err() == nil; {
		reply, err := c.do("XREADGROUP GROUP g " + c.name + " COUNT 5 BLOCK 1000 STREAMS orders " + from)
		var ids []string
		l.mu.Lock()
		for entry := range slices.Chunk(reply[min(1, len(reply)):], 3) { // an ID, a field and its value
			if from == ">" && l.fresh[entry[0]] {
				l.t.Errorf("entry %s was delivered twice", entry[0])
			}
			l.fresh[entry[0]], l.received[entry[0]], ids = true, entry[2], append(ids, entry[0])
		}
		l.mu.Unlock()
		if len(ids) > 0 {
			_, err = c.do("XACK orders g " + strings.Join(ids, " "))
		}
		if err != nil {
			from = "0"
		} else if len(ids) == 0 {
			from = ">"
		}
	}
}

// waitForProgress waits until enough entries for several pages have been added and received.
func (l *streamLedger) waitForProgress() {
	l.t.Helper()
	count := func() int {
		l.mu.Lock()
		defer l.mu.Unlock()
		return min(len(l.added), len(l.received))
	}
	goal := count() + 200
	eventually(l.t, 2*time.Minute, "served", func() error {
		if n := count(); n < goal {
			return fmt.Errorf("%d of %d entries", n, goal)
		}
		return nil
	})
}

// missing returns an error if an acknowledged entry has not been received intact.
func (l *streamLedger) missing() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for id, payload := range l.added {
		if l.received[id] != payload {
			return fmt.Errorf("entry %s: got %.20q, want %.20q", id, l.received[id], payload)
		}
	}
	l.t.Logf("%d entries were acknowledged, and %d received", len(l.added), len(l.received))
	return nil
}

// streamClient is a Redis client that moves to the next server after a failure.
type streamClient struct {
	ring []*chordd
	at   int
	name string
	conn *lineConn
}

// do sends an inline command, and returns the strings and integers in the reply. It does not retry.
func (c *streamClient) do(command string) (texts []string, err error) {
	if c.conn == nil {
		c.conn, err = dialLines(c.ring[c.at%len(c.ring)].resp)
	}
	if err == nil {
		_ = c.conn.SetDeadline(time.Now().Add(longRespTimeout)) // fails only on a closed connection
		_, err = fmt.Fprint(c.conn, command, "\r\n")
	}
	for left := 1; left > 0 && err == nil; left-- {
		var line string
		switch line, err = c.conn.line(); {
		case err != nil, line == "$-1":
		case line[0] == '-':
			err = fmt.Errorf("%.20s: %s", command, line)
		case line[0] == '*':
			n, _ := strconv.Atoi(line[1:])
			left += max(n, 0)
		case line[0] == '$':
			line, err = c.conn.line()
			texts = append(texts, line)
		default:
			texts = append(texts, line[1:])
		}
	}
	if err != nil {
		c.close()
		c.at++
		time.Sleep(20 * time.Millisecond)
		return nil, err
	}
	return texts, nil
}

func (c *streamClient) close() {
	if c.conn != nil {
		c.conn.Close()
		c.conn = nil
	}
}
