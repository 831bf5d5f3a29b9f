package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/observe/dash"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

// busyWorld has two servers under load, and a third that is too old to report its own.
func busyWorld() *world {
	w := newWorld()
	w.ring.ofThree()
	name := func(id uint64, db uint32, name string, rate float64) *chordv1.HotName {
		return &chordv1.HotName{Id: id, Database: db, Name: []byte(name), NameBytes: uint32(len(name)), Rate: rate}
	}
	w.ring.seen["127.0.0.1:7400"].Activity = &chordv1.Activity{
		Rates: map[string]float64{"redis": 750, "grpc": 250, "memcached": 0}, P50Ns: 250_000, P99Ns: 12_000_000,
		Keys: []*chordv1.HotName{name(1, 0, "\x1b]0;x\a\u009b\u202e\xff", 500), name(2, 17, "jobs", 400)},
		Tags: []*chordv1.HotName{name(3, 17, "", 400)},
		Slowest: []*chordv1.SlowCommand{
			{TookNs: 40_000_000, Protocol: "redis", Database: 3, Args: [][]byte{[]byte("SET"), []byte("a b"), []byte("\r\n")}, Batch: 16},
		},
	}
	w.ring.seen["127.0.0.1:7410"].Activity = &chordv1.Activity{
		Rates: map[string]float64{"redis": 3000}, P50Ns: 100_000, P99Ns: 900_000,
		Keys: []*chordv1.HotName{name(2, 17, "jobs", 400), {Id: 4, Name: []byte("long"), NameBytes: 4000, Rate: 2}},
	}
	return w
}

func TestTop(t *testing.T) {
	w := busyWorld()
	code := w.chord(t, "top")
	summary, tables, _ := strings.Cut(w.out.String(), "\n")
	want := `
NOT INCLUDED    REASON
127.0.0.1:7420  the server is too old to report its activity

SERVER          OPS/S      P50      P99  PROTOCOLS
127.0.0.1:7410  3,000  0.10 ms  0.90 ms  redis 100%
127.0.0.1:7400  1,000  0.25 ms    12 ms  grpc 25%, redis 75%

OPS/S  SHARE  DB  HOTTEST KEYS
  800    20%  17  jobs
  500    12%   0  "\x1b]0;x\a\u009b\u202e\xff"
  2.0   0.1%   0  "long"... (4,000 bytes)

OPS/S  SHARE  DB  HOTTEST TAGS
  400    10%  17  (all keys of the database)

 TOOK  AT        SERVER          PROTOCOL  DB  SLOWEST COMMANDS
40 ms  ` + timeText(0) + `  127.0.0.1:7400  redis      3  SET "a b" "\r\n" (in a pipeline of 16)
`
	if code != cli.ExitOK || !strings.HasPrefix(summary, "4,000 operations per second on 2 servers") || tables != want {
		t.Errorf("exit code %d:\n%s\nwant:%s", code, w.out.String(), want)
	}
	for _, flag := range []string{"--limit=0", "--limit=51", "--interval=0s"} {
		if code := w.chord(t, "top", flag); code != cli.ExitUsage {
			t.Errorf("%s: exit code %d", flag, code)
		}
	}
}

func TestTopJSON(t *testing.T) {
	w := busyWorld()
	w.StdoutTTY = true // JSON is printed once even there
	w.chord(t, "top", "-o", "json", "--limit", "2")
	var got struct{ Keys, Missing, Slowest []map[string]any }
	if err := json.Unmarshal(w.out.Bytes(), &got); err != nil {
		t.Fatal(err)
	}
	want := "[map[db:17 name:jobs name_bytes:4 rate:800 share:0.2] map[db:0 name_base64:G10wO3gHwpvigK7/ name_bytes:12 rate:500 share:0.125]]"
	if fmt.Sprint(got.Keys) != want || got.Missing[0]["reason"] != "old" || fmt.Sprint(got.Slowest[0]["args"]) != "[SET a b \r\n]" {
		t.Errorf("got %s", w.out.String())
	}
}

// frames calls a function for each write.
type frames func(frame string)

func (f frames) Write(p []byte) (int, error) {
	f(string(p))
	return len(p), nil
}

func TestTopRefreshes(t *testing.T) {
	w := busyWorld()
	ctx, stop := context.WithCancel(t.Context())
	var drawn []string
	w.Stdout = frames(func(frame string) {
		w.ring.down = errors.New("127.0.0.1:7400: unreachable: connection refused")
		if drawn = append(drawn, frame); len(drawn) == 2 {
			stop()
		}
	})
	if err := w.followTop(ctx, w.ring, []string{"127.0.0.1:7400"}, topOptions{limit: 1}); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(drawn[0], "1,000") || !strings.HasPrefix(drawn[1], beginFrame) || !strings.Contains(drawn[1], "127.0.0.1:7400  unreachable: connection refused") {
		t.Errorf("got %q", drawn)
	}
}

// On a small screen, many servers must not push the hottest key out of view.
func TestTopFitsTheScreen(t *testing.T) {
	top := dash.Top{Servers: make([]dash.TopServer, 100), Keys: make([]dash.HotName, 50), Slowest: make([]dash.SlowCommand, 50)}
	top.Keys[0] = dash.HotName{Name: []byte("hottest"), Size: 7}
	lines := topLines(top, 10, 23, cli.Style{})
	if text := strings.Join(lines, "\n"); len(lines) != 23 || !strings.Contains(text, "hottest") || !strings.Contains(text, "(6 of 100)") {
		t.Errorf("%d lines:\n%s", len(lines), text)
	}
	if lines := topLines(top, 10, 2, cli.Style{}); len(lines) != 2 {
		t.Errorf("%d lines on a screen of 2", len(lines))
	}
}
