package resp

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// The poll of one consumer changes the stream, but does not cause an attempt for each other consumer of the group. A
// burst still reaches all of them, in their order of arrival.
func TestIdleConsumersShareAttempts(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		server, c := startSpy(t)
		c.say("xgroup create a g $ mkstream\r\n")
		var workers []<-chan string
		for i := range 40 {
			workers = append(workers, c.s.door.talk(t).waits(fmt.Sprintf("xreadgroup group g idle%d count 1 block 0 streams a >", i)))
		}
		time.Sleep(time.Second)
		server.fail()
		c.steps([2]string{"xreadgroup group g new block 1000 streams a >", "*-1"})
		server.mu.Lock()
		attempts := 0
		for _, op := range slices.Concat(server.batches...) {
			attempts += bytes.Count(op.Value, []byte("idle"))
		}
		server.mu.Unlock()
		if attempts == 0 || attempts > 4 {
			t.Errorf("one poll caused %d attempts of other consumers, want 1 to 4", attempts)
		}

		c.ask("eval", "for i = 1, 39 do redis.call('xadd', KEYS[1], i, 'f', 'v') end", "1", "a")
		c.steps([2]string{"xreadgroup group g new streams a >", "*-1"}) // it must not overtake them
		for i, w := range workers[:39] {
			wantReply(t, w, "*1 "+inStream("a", fmt.Sprint(i+1, "-0")))
		}
		wantBlocked(t, workers[39])
		c.say("xadd a 40 f v\r\n")
		wantReply(t, workers[39], "*1 "+inStream("a", "40-0"))
	})
}

// Streams with different owners and no new entries share their round trips, and the others are still read.
func TestManyStreamsShareRoundTrips(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		const keys, n = "a b c d e f g h i j", 10
		server, c := startSpy(t)
		for key := range strings.FieldsSeq(keys) {
			c.say(on("xadd @ 1 f v", key) + on("xgroup create @ g $", key))
		}
		read := func(command, id string) string {
			return command + " block 100 streams " + keys + strings.Repeat(" "+id, n)
		}
		const grouped = "xreadgroup group g w"
		for poll, most := range map[string]int{read("xread", "$"): 1, read("xread", "1"): 1, read(grouped, ">"): 1 + n} {
			c.steps([2]string{poll, "*-1"}) // starts the watches, and creates the consumer
			server.fail()
			c.steps([2]string{poll, "*-1"})
			if sent := server.sent(); strings.Count(sent, ";") >= most {
				t.Errorf("%s: want at most %d batches, sent %s", poll, most, sent)
			}
		}

		reader, worker := c.s.door.talk(t).waits(read("xread", "$")), c.s.door.talk(t).waits(read(grouped, ">"))
		c.say("xadd h 2 f v\r\n")
		wantReply(t, reader, "*1 "+inStream("h", "2-0"))
		wantReply(t, worker, "*1 "+inStream("h", "2-0"))
		c.steps([][2]string{
			{"xadd b 3 f v", "$3 3-0"},
			{read("xread", "1"), "*2 " + inStream("b", "3-0") + " " + inStream("h", "2-0")},
			{"set j text", "+OK"},
			{read("xread", "$"), wrongType},
			{read(grouped, ">"), wrongType},
			{grouped + " streams b >", "*1 " + inStream("b", "3-0")}, // the failed read has not taken it
		}...)
	})
}
