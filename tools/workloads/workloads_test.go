package main

import (
	"bufio"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestOutcomeOfReplies(t *testing.T) {
	for _, test := range []struct {
		replies string
		want    outcome
		broken  bool
	}{
		{replies: "+OK\r\n$4\r\n-a\r\n\r\n"},
		{replies: ":1\r\n$-1\r\n", want: outcome{null: true}},
		{replies: "*2\r\n*1\r\n-ERR first\r\n:1\r\n-ERR second\r\n", want: outcome{failure: "ERR first"}},
		{replies: "+OK\r\n*2\r\n:1\r\n", broken: true},
		{replies: "+OK\r\nHTTP/1.1 400\r\n", broken: true},
	} {
		c := conn{in: bufio.NewReader(strings.NewReader(test.replies))}
		var got outcome
		if err := c.discard(2, &got); got != test.want || (err != nil) != test.broken || c.in.Buffered() > 0 {
			t.Errorf("%q: got %+v, %v, with %d bytes unread", test.replies, got, err, c.in.Buffered())
		}
	}
}

// recorder is a connection with a clock that advances by 300 ms for each request.
type recorder struct {
	net.Conn
	requests []string
}

func (r *recorder) Write(p []byte) (int, error) {
	r.requests = append(r.requests, string(p))
	return len(p), nil
}

func (r *recorder) now() time.Time { return time.UnixMilli(300 * int64(len(r.requests))) }

// The fourth operation finishes after the end of the round.
func TestDriveCountsOperations(t *testing.T) {
	for _, test := range []struct {
		readOnly       bool
		request, reply string
		inTime, failed int
	}{
		{true, "*1\r\n$2\r\nOP\r\n", "$1\r\nv\r\n", 3, 0},
		{true, "*1\r\n$2\r\nOP\r\n", "$-1\r\n", 0, 4},
		{false, "*1\r\n$2\r\nOP\r\n*1\r\n$4\r\nWAIT\r\n", "$-1\r\n:1\r\n", 3, 0},
		{false, "*1\r\n$2\r\nOP\r\n*1\r\n$4\r\nWAIT\r\n", "+OK\r\n-ERR no\r\n", 0, 4},
	} {
		server := new(recorder)
		c := &conn{Conn: server, in: bufio.NewReader(strings.NewReader(strings.Repeat(test.reply, 4)))}
		s := system{after: command{"WAIT"}}
		w := workload{readOnly: test.readOnly, next: func(*client) []command { return []command{{"OP"}} }}
		got, err := s.drive(c, w, new(client), server.now, server.now().Add(time.Second))
		latencies := slices.Repeat([]time.Duration{300 * time.Millisecond}, 4)
		if err != nil || got.inTime != test.inTime || got.failed != test.failed || !slices.Equal(got.latencies, latencies) {
			t.Errorf("%+v: got %+v, %v", test, got, err)
		}
		if !slices.Equal(server.requests, slices.Repeat([]string{test.request}, 4)) {
			t.Errorf("%+v: sent %q", test, server.requests)
		}
	}
}

func TestDatasetsCoverTheirWorkloads(t *testing.T) {
	for _, w := range allWorkloads(1234, 100) {
		if w.data == nil {
			continue
		}
		written := make(map[string]bool)
		for i := range w.data.pipelines {
			for _, word := range slices.Concat(w.data.pipeline(i)...) {
				written[word] = true
			}
		}
		c := &client{Rand: rand.New(rand.NewPCG(1, 1))}
		for range 1000 {
			for _, words := range w.next(c) {
				if !written[words[1]] || !written[words[len(words)-1]] {
					t.Fatalf("%s: the dataset lacks the key or member of %q", w.name, words)
				}
			}
		}
	}
}

func TestSummarize(t *testing.T) {
	tallies := []tally{{inTime: 150}, {inTime: 50, failed: 2, failure: "ERR no"}}
	for i := range 200 {
		tallies[i%2].latencies = append(tallies[i%2].latencies, time.Duration(200-i)*time.Second)
	}
	before := []usage{{resident: 1 << 40}, {cpu: 9 * time.Second}}
	after := []usage{parseUsage([]byte("7 (a) b) S 1 7 7 0 -1 0 9 0 0 0 150 50 3 4 20 0 1 0 5 6 1048576 8")), {10 * time.Second, 1}}
	want := sample{rate: 50, p99: 198_000, cpu: 10_000, memory: float64(os.Getpagesize()), failed: 2, failure: "ERR no"}
	if got := summarize(tallies, 4*time.Second, highest(before, after)); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

// The ratio is the median of the rounds' ratios, which here differs from the ratio of the medians.
func TestReport(t *testing.T) {
	var out strings.Builder
	err := report(&out, []*series{
		{"set", "new", []sample{{rate: 10, p99: 1, cpu: 5, memory: 30}, {rate: 20, p99: 2, cpu: 7}, {rate: 90, p99: 9, cpu: 6}}},
		{"set", "old", []sample{{rate: 10, p99: 4}, {rate: 40, p99: 4}, {rate: 30, p99: 4}}},
		{"jobs", "new", []sample{{rate: 60, p99: 3}, {rate: 80, p99: 5}}},
		{"jobs", "old", []sample{{rate: 2, p99: 40, failed: 1, failure: "ERR no"}, {rate: 2, p99: 40, failed: 2}}},
	})
	const want = `workload system ops/s ratio range p99-ms p99/set failed cpu-us/op rss-MiB
		set new 20 - - 2.0 1.0 0 6.0 30.0
		set old 30 1.00 0.50 to 3.00 4.0 1.0 0 - -
		jobs new 70 - - 4.0 2.0 0 - -
		jobs old 2 35.00 30.00 to 40.00 40.0 10.0 3 - -
		jobs on old: ERR no`
	if err != nil || !slices.Equal(strings.Fields(out.String()), strings.Fields(want)) {
		t.Errorf("got %v and\n%s", err, out.String())
	}
}

func TestAwaitIdle(t *testing.T) {
	for busy, want := range map[time.Duration]time.Duration{
		0: idleWindow, 3 * time.Second: 3*time.Second + idleWindow, time.Hour: maxIdleWait,
	} {
		var waited time.Duration
		usages := func() []usage { return []usage{{}, {cpu: min(waited, busy) / 2}} }
		awaitIdle(usages, func(d time.Duration) { waited += d })
		if waited != want {
			t.Errorf("waited %v for a server that is busy for %v, want %v", waited, busy, want)
		}
	}
}
