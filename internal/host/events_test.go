package host

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/testutil/memnet"
)

// A client of Redis hears of keys that a client of memcached deletes at another process, and of one that expires: once
// of each, though all three processes have it.
func TestEvents(t *testing.T) { memnet.Bubble(t, testEvents) }

func testEvents(t *testing.T) {
	r := startDoors(t, 3)
	c := visit(t, r[0].Doors()[0])
	hear := func(from io.Reader, want string) {
		t.Helper()
		got := make([]byte, len(want))
		if _, err := io.ReadFull(from, got); err != nil || string(got) != want {
			t.Fatalf("got %q, want %q, %v", got, want, err)
		}
	}
	say := func(to io.ReadWriter, line, reply string) {
		t.Helper()
		if _, err := io.WriteString(to, line+"\r\n"); err != nil {
			t.Fatal(err)
		}
		hear(to, reply)
	}
	const pattern = "__keyevent@0__:*"
	say(c, "PSUBSCRIBE "+pattern, "*3\r\n$10\r\npsubscribe\r\n$16\r\n"+pattern+"\r\n:1\r\n")
	event := func(event, key string) string {
		channel := strings.Replace(pattern, "*", event, 1)
		return fmt.Sprintf("*4\r\n$8\r\npmessage\r\n$16\r\n%s\r\n$%d\r\n%s\r\n$%d\r\n%s\r\n", pattern, len(channel), channel, len(key), key)
	}
	redis, memcached := visit(t, r[2].Doors()[0]), visit(t, r[1].Doors()[1])
	for _, key := range []string{"a", "b", "c", "d", "e", "f"} { // several owners
		say(redis, "SET "+key+" v", "+OK\r\n")
		say(memcached, "delete "+key, "DELETED\r\n")
		hear(c, event("del", key))
	}
	say(redis, "SET short v PX 1", "+OK\r\n")
	hear(c, event("expired", "short"))
	say(redis, "SET last v", "+OK\r\n")
	say(redis, "DEL last", ":1\r\n")
	hear(c, event("del", "last"))
}
