package door

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chordkv/chord/node"
)

func withAndWithoutTLS(t *testing.T, test func(t *testing.T, f *loopFixture)) {
	t.Run("plaintext", func(t *testing.T) { test(t, startLoop(t, time.Hour, false)) })
	t.Run("TLS", func(t *testing.T) { test(t, startLoop(t, time.Hour, true)) })
}

func TestLoopEndsRuns(t *testing.T) {
	withAndWithoutTLS(t, func(t *testing.T, f *loopFixture) {
		waiting, c := f.dial(), f.dial()
		waiting.send("do a\n")
		held := f.next()
		for _, value := range []string{"1", "2"} {
			c.send("do b\n")
			op := f.next()
			op.answer(value, nil)
			c.expect("Finish: do b " + value)
			f.checkEnded(op)
		}
		c.send("local\n")
		c.expect("Finish: local")
		held.answer("3", nil)
		waiting.expect("Finish: do a 3")
	})
}

// Input that the loop cannot finish goes to the goroutine, which then parks again.
func TestLoopHandsOver(t *testing.T) {
	withAndWithoutTLS(t, func(t *testing.T, f *loopFixture) {
		c, long := f.dial(), strings.Repeat("x", 2*keptBuffer)
		for _, test := range []struct{ input, replies string }{
			{"slow\n", "Serve: slow"},
			{"a\nb\n", "Finish: a,Serve: b"},
			{long + "\n", "Serve: " + long},
			{long[:smallBuffer-1] + "\n", ": " + long[:smallBuffer-1]},
			{"c\n", "Finish: c"},
		} {
			c.send(test.input)
			for reply := range strings.SplitSeq(test.replies, ",") {
				c.expect(reply)
			}
			c.park()
		}
	})
}

func TestLoopRetriesOnGoroutine(t *testing.T) {
	f := startLoop(t, time.Hour, false)
	c := f.dial()
	c.send("do k\n")
	first := f.next()
	first.answer("", node.ErrUnknown)
	second := f.next()
	if second.Request != first.Request {
		t.Error("the retry has another request ID")
	}
	second.answer("v", nil)
	c.expect("Serve: do k v")
	f.checkEnded(first)
}

// The answer to an operation that has timed out must not be taken for the answer to the next one.
func TestLoopDeadline(t *testing.T) {
	f := startLoop(t, 20*time.Millisecond, false)
	c := f.dial()
	for range 3 {
		c.send("do k\n")
		c.expect("Serve: do k unknown=true")
		c.awaitIdle()
	}
	c.send("do k\n")
	for len(f.ops) > 1 { // the last one may belong to the current run
		late := f.next()
		late.answer("late", nil)
		f.checkEnded(late)
	}
	c.expect("Serve: do k unknown=true")
}

// The timer of a run that has ended must also enforce the later deadline of the next run.
func TestLoopDeadlineOfLaterRun(t *testing.T) {
	f := startLoop(t, 50*time.Millisecond, false)
	c := f.dial()
	c.send("do a\n")
	select {
	case op := <-f.ops:
		op.answer("v", nil)
	case <-time.After(time.Second): // the run has timed out before it was sent
	}
	_, err := c.replies.ReadString('\n')
	must(t, err)
	time.Sleep(time.Millisecond) // more than the slack of the deadlines
	c.awaitIdle()
	c.send("do b\n")
	c.expect("Serve: do b unknown=true")
}

func TestInputDuringRun(t *testing.T) {
	withAndWithoutTLS(t, func(t *testing.T, f *loopFixture) {
		c := f.dial()
		c.send("do a\n")
		op := f.next()
		c.send("next\n")
		eventually(t, "the loop has seen the input", func() bool { return c.server.parking.state.Load()&unread != 0 })
		op.answer("v", nil)
		c.expect("Finish: do a v")
		c.expect("Finish: next")
	})
}

func TestHalfCloseDuringRun(t *testing.T) {
	withAndWithoutTLS(t, func(t *testing.T, f *loopFixture) {
		c := f.dial()
		c.send("do a\n")
		op := f.next()
		c.send("last\n")
		must(t, c.socket.CloseWrite())
		eventually(t, "the loop has seen the end", c.server.parking.interrupted)
		op.answer("v", nil)
		c.expect("Finish: do a v")
		c.expect("Serve: last")
		c.expectEnd()
	})
}

// However a connection ends, its goroutine returns. A run in progress gets its answer first.
func TestParkedConnectionEnds(t *testing.T) {
	t.Parallel() // most of the time is waiting
	for _, test := range []struct {
		name    string
		end     func(f *loopFixture, c *loopClient)
		replies bool
	}{
		{"half-close", func(_ *loopFixture, c *loopClient) { _ = c.socket.CloseWrite() }, true},
		{"kill", func(_ *loopFixture, c *loopClient) { _ = c.server.Close() }, false},
		{"disconnect", func(f *loopFixture, _ *loopClient) { f.Disconnect() }, true},
		{"stop", func(f *loopFixture, _ *loopClient) { go f.Stop(context.Background()) }, true},
	} {
		for _, command := range []string{"", "do k", "pop k"} {
			t.Run(test.name+"/"+command, func(t *testing.T) {
				f := startLoop(t, time.Hour, false)
				c := f.dial()
				var op heldOp
				if command != "" {
					c.send(command + "\n")
					op = f.next()
				}
				test.end(f, c)
				eventually(t, "the connection is interrupted", c.server.parking.interrupted)
				if command == "pop k" { // its attempt is abandoned, so that the session can revise it
					op = f.next()
				}
				if command != "" {
					op.answer("v", nil)
				}
				if command != "" && test.replies {
					c.expect(command + " v")
				}
				c.expectEnd()
				f.Stop(context.Background())
				if command != "" {
					f.checkEnded(op)
				}
			})
		}
	}
}

func TestLoopSurvivesPanics(t *testing.T) {
	f := startLoop(t, 20*time.Millisecond, false)
	other := f.dial()
	for _, command := range []string{"panic Start\n", "panic Finish\n"} {
		c := f.dial()
		c.send(command)
		c.expectEnd()
	}
	other.send("do panic\n")
	other.expect("Serve: do panic unknown=true")
	other.awaitIdle()
	other.send("alive\n")
	other.expect("Finish: alive")
}

// The first part of a record must neither block the loop nor be lost.
func TestTLSRecordSplitAnywhere(t *testing.T) {
	f := startLoop(t, time.Hour, true)
	c := f.dial()
	other := f.dial()
	for other.server.parking.loop != c.server.parking.loop {
		other = f.dial()
	}
	for at, size := 1, 2; at < size; at++ {
		c.socket.held = new(bytes.Buffer)
		c.send("split\n")
		record := c.socket.held.Bytes()
		c.socket.held, size = nil, len(record)
		_, err := c.socket.Write(record[:at])
		must(t, err)
		other.send("alive\n")
		other.expect("Finish: alive")
		_, err = c.socket.Write(record[at:])
		must(t, err)
		c.expect("Finish: split")
	}
}

// Clients send without waiting for replies, so that input meets every stage of a hand-over.
func TestNoWakeUpIsLost(t *testing.T) {
	withAndWithoutTLS(t, func(t *testing.T, f *loopFixture) {
		go func() {
			for op := range f.ops {
				op.answer("v", nil)
			}
		}()
		defer close(f.ops)
		commands := []string{"do k", "local", "do k", "slow", "do k"}
		var clients sync.WaitGroup
		for ahead := 1; ahead <= 4; ahead++ {
			c := f.dial()
			clients.Go(func() {
				for i := range 300 + ahead {
					if i < 300 {
						_, _ = fmt.Fprintln(c, commands[i%len(commands)]) // the read would fail too
					}
					if i < ahead {
						continue
					}
					got, err := c.replies.ReadString('\n')
					if want := commands[(i-ahead)%len(commands)]; !strings.Contains(got, want) {
						t.Errorf("got %q, %v; want the reply to %q", got, err, want)
						return
					}
				}
			})
		}
		clients.Wait()
	})
}

// A client that is disconnected for not reading gets no TLS alert, whose write would block while the loop waits for the
// lock of the replies.
func TestAbortWritesNothing(t *testing.T) {
	c := startLoop(t, time.Hour, true).dial()
	c.server.abort()
	n, err := c.socket.Read(make([]byte, 1))
	if n > 0 || err == nil {
		t.Errorf("read %d bytes, %v", n, err)
	}
}
