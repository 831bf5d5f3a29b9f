package main

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/chordkv/chord"
	"github.com/chordkv/chord/internal/testutil/raced"
)

func TestRepliesAreClassified(t *testing.T) {
	for _, test := range []struct {
		read  func(*bufio.Reader) (outcome, error)
		reply string
		want  kind
	}{
		{readRedis, "*3|$8|-UNKNOWN|$-1|*-1|", succeeded},
		{readRedis, "*2|:1|-ERR no such key|", other},
		{readRedis, "*2|-UNAVAILABLE overloaded|-ERR no such key|", overloaded},
		{readRedis, "*2|-UNAVAILABLE overloaded|-UNKNOWN overloaded|", unknown},
		{readRedis, "-UNAVAILABLE timed out because an earlier command is very large; nothing was applied|", busy},
		{readMemcached, "VALUE k 0 5 77|ERROR|END|", succeeded},
		{readMemcached, "VA 5|ERROR|", succeeded},
		{readMemcached, "SERVER_ERROR overloaded|", overloaded},
		{readMemcached, "SERVER_ERROR try again, nothing applied|", busy},
		{readMemcached, "SERVER_ERROR outcome unknown|", unknown},
	} {
		in := bufio.NewReader(strings.NewReader(strings.ReplaceAll(test.reply, "|", "\r\n")))
		got, err := test.read(in)
		if err != nil || got.kind != test.want || in.Buffered() > 0 {
			t.Errorf("%s: got %s, %v and %d unread bytes, want %s", test.reply, kindNames[got.kind], err, in.Buffered(), kindNames[test.want])
		}
	}
}

func TestErrorsOfCallsAreClassified(t *testing.T) {
	for err, want := range map[error]kind{
		nil: succeeded,
		status.Error(codes.ResourceExhausted, "overloaded"):              overloaded,
		status.Error(codes.Unknown, "overloaded"):                        unknown,
		fmt.Errorf("put: %w", status.Error(codes.Unknown, "overloaded")): unknown,
		errors.New("overloaded"):                                         overloaded,
		errors.Join(errors.New("overloaded"), chord.ErrUnknown):          unknown,
	} {
		if got := outcomeOf(err).kind; got != want {
			t.Errorf("%v: got %s, want %s", err, kindNames[got], kindNames[want])
		}
	}
}

func TestEachFloorCanBeMissed(t *testing.T) {
	d := draw{command: "get @str", wrap: "none", shape: "sustained", factor: 3, fault: "none"}
	good := result{peak: 100, offered: 300, throughput: 50, recovery: maxRecovery, memoryMiB: 256}
	good.heavy.counts[overloaded] = 1
	if err := good.judge(d, 256); err != nil {
		t.Fatal(err)
	}
	for name, spoil := range map[string]func(*result){
		"throughput":   func(r *result) { r.throughput-- },
		"recovery":     func(r *result) { r.recovery++ },
		"memory":       func(r *result) { r.memoryMiB++ },
		"takeover":     func(r *result) { r.takeovers++ },
		"unknown":      func(r *result) { r.heavy.counts[unknown]++ },
		"busy":         func(r *result) { r.heavy.counts[busy]++ },
		"disconnected": func(r *result) { r.heavy.counts[disconnected]++ },
		"light":        func(r *result) { r.light.counts[overloaded]++ },
	} {
		r := good
		spoil(&r)
		if r.judge(d, 256) == nil {
			t.Errorf("%s: the result passes", name)
		}
	}
}

func TestPrintedFlagsReplayTheDraw(t *testing.T) {
	words := regexp.MustCompile(`'[^']*'|\S+`)
	for n := range 200 {
		want := draw{}.complete(1, n, n%2 == 0)
		var args []string
		for _, word := range words.FindAllString(want.String(), -1) {
			args = append(args, strings.Trim(word, "'"))
		}
		var fixed draw
		flags := flag.NewFlagSet("", flag.ContinueOnError)
		fixed.register(flags)
		if err := flags.Parse(args); err != nil {
			t.Fatal(err)
		}
		if got := fixed.complete(2, 0, false); got != want || fixed.validate() != nil {
			t.Errorf("got %v (%v), want %v", got, fixed.validate(), want)
		}
	}
}

// A server that handles 100 requests per second has a backlog of 600 after a fourfold burst. Under 30 more per second,
// that falls below 30 in the ninth second. Under 90, it takes too long.
func TestBurstOnAKnownQueue(t *testing.T) {
	serve := func(ctx context.Context, c *client, _ string) error {
		for ctx.Err() == nil {
			n := c.take(ctx, 1)
			time.Sleep(10 * time.Millisecond)
			c.finish(outcome{}, n)
		}
		return ctx.Err()
	}
	for rate, want := range map[float64]time.Duration{30: 9 * time.Second, 90: maxRecovery + time.Second} {
		raced.Bubble(t, func(t *testing.T) {
			cr := newCrowd(t.Context(), serve, []string{""}, 1)
			defer cr.close()
			if got := throughput(t.Context(), cr, draw{factor: 4, depth: 1}, 100, burstDuration); got < 99 || got > 101 {
				t.Errorf("got a throughput of %v, want 100", got)
			}
			if got := recovery(t.Context(), cr, rate, 1); got != want {
				t.Errorf("at %v per second: got a recovery after %v, want %v", rate, got, want)
			}
		})
	}
}
