package door_test

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/rpc/door"
)

// numberedLines returns a pipeline of about that size in which no two commands are equal.
func numberedLines(size int) []byte {
	var b []byte
	for i := 0; len(b) < size; i++ {
		b = fmt.Appendf(b, "%01000d\n", i)
	}
	return b
}

// A client that writes a pipeline before it reads gets all replies in order, although they exceed the backlog's limit.
// The memory is free afterward, or the second pipeline would not fit.
func TestPipelineLargerThanBacklog(t *testing.T) {
	size := testtier.Pick(4<<20, 100<<20)
	pipeline := numberedLines(size)
	pipes(t, door.Config{Memory: door.NewMemoryWithReads(1<<20, int64(5*size/2))}, &lines{}, func(dial func() net.Conn) {
		c := dial()
		defer c.Close()
		got := make([]byte, len(pipeline))
		for range 2 {
			if _, err := c.Write(pipeline); err != nil {
				t.Fatal(err)
			}
			time.Sleep(10 * time.Second) // longer than the timeout of a command
			if _, err := io.ReadFull(c, got); err != nil || !bytes.Equal(got, pipeline) {
				t.Fatalf("the replies differ from the commands: %v", err)
			}
		}
	})
}

// A pipeline that exceeds the memory gets the replies to the commands that ran, and then an error that names the limit.
func TestPipelineLargerThanMemory(t *testing.T) {
	pipeline := numberedLines(4 << 20)
	cfg := door.Config{Memory: door.NewMemoryWithReads(1<<20, 2<<20), ErrorPrefix: "error: "}
	pipes(t, cfg, &lines{}, func(dial func() net.Conn) {
		c, began := dial(), time.Now()
		if _, err := c.Write(pipeline); err != nil || time.Since(began) > 4*time.Second {
			t.Fatalf("the write ended after %v: %v", time.Since(began), err)
		}
		replies, reason, _ := strings.Cut(hear(t, c), "error: ")
		if replies == "" || !bytes.HasPrefix(pipeline, []byte(replies)) || !strings.Contains(reason, "memory for pipelines (1 MiB") {
			t.Errorf("got %d bytes of replies, and then %q", len(replies), reason)
		}

		// A client that reads while it writes is only slowed down.
		c = dial()
		defer c.Close()
		go c.Write(pipeline)
		for left := len(pipeline); left > 0; left -= 1 << 20 {
			time.Sleep(2 * time.Second)
			if _, err := io.CopyN(io.Discard, c, int64(min(left, 1<<20))); err != nil {
				t.Fatalf("%d bytes left: %v", left, err)
			}
		}
	})
}

// Commands of unknown length that each hold a part of the memory do not wait for each other until a timeout.
func TestGrowingCommandsDoNotDeadlock(t *testing.T) {
	pipes(t, door.Config{Memory: door.NewMemory(1 << 20), ErrorPrefix: "error: "}, &lines{}, func(dial func() net.Conn) {
		half, clients := strings.Repeat("x", 400_000), []net.Conn{dial(), dial()}
		for _, c := range clients {
			say(t, c, half)
		}
		began, replies := time.Now(), make([]string, len(clients))
		var all sync.WaitGroup
		for i, c := range clients {
			all.Go(func() {
				defer c.Close()
				_, _ = io.WriteString(c, half+"\n") // the reply shows whether it has arrived
				replies[i], _ = bufio.NewReader(c).ReadString('\n')
			})
		}
		all.Wait()
		for _, reply := range replies {
			if reply != half+half+"\n" && !strings.HasPrefix(reply, "error: this server's memory for large commands") {
				t.Errorf("got %.100q", reply)
			}
		}
		if took := time.Since(began); took > time.Second || len(replies[0])+len(replies[1]) < 2*len(half) {
			t.Errorf("got %.20q after %v, want at least one success at once", replies, took)
		}
	})
}
