package door_test

import (
	"bytes"
	"io"
	"net"
	"testing"

	"github.com/chordkv/chord/rpc/door"
)

// tellers starts a server, and returns so many clients with the other ends of their connections.
func tellers(t *testing.T, memory *door.Memory, n int) (clients []net.Conn, tellers []door.Teller) {
	t.Helper()
	came := make(chan door.Teller)
	_, dial := serve(t, door.Config{Memory: memory, Open: func(c net.Conn) door.Session {
		came <- c.(door.Teller)
		return &lines{}
	}}, nil)
	for range n {
		clients = append(clients, dial())
		tellers = append(tellers, <-came)
	}
	return clients, tellers
}

// Who does not read what it is told is cut off, and the others go on.
func TestSlowListener(t *testing.T) {
	clients, to := tellers(t, nil, 3)
	part := bytes.Repeat([]byte("x"), 1<<20)
	for range 64 {
		n := door.NewNotice(part)
		for _, each := range to {
			each.Tell(n)
		}
		for _, c := range clients[1:] {
			if _, err := io.ReadFull(c, make([]byte, len(part))); err != nil {
				t.Fatal(err)
			}
		}
	}
	if n, _ := io.Copy(io.Discard, clients[0]); n > 60<<20 {
		t.Errorf("the slow one got all %d bytes", n)
	}
	say(t, clients[1], "a\n")
	got := make([]byte, 2)
	if _, err := io.ReadFull(clients[1], got); err != nil || string(got) != "a\n" {
		t.Errorf("got %q, %v", got, err)
	}
}

// Of what many are told, each takes memory for its place in the line, however short it is.
func TestManyShortNotices(t *testing.T) {
	const size, notices, memory = 8 << 20, 50_000, 24 << 20 // the first is more than the system takes for a client
	clients, to := tellers(t, door.NewMemory(memory), 10)
	tell := func(n *door.Notice) {
		for _, each := range to {
			each.Tell(n)
		}
	}
	tell(door.NewNotice(make([]byte, size)))
	for range notices {
		tell(door.NewNotice([]byte("x")))
	}
	kept := 0
	for _, c := range clients {
		if _, err := io.ReadFull(c, make([]byte, size+notices)); err == nil {
			kept++
		}
	}
	if most := (memory - 2*size - notices*48) / (notices * 16); kept == 0 || kept > most {
		t.Errorf("%d slow clients were kept, there is room for %d", kept, most)
	}
}

// The bytes of what many are told take memory once.
func TestSharedNotice(t *testing.T) {
	const size = 8 << 20 // more than the system takes for a client
	clients, to := tellers(t, door.NewMemory(4*size), 20)
	n := door.NewNotice(bytes.Repeat([]byte("x"), size))
	for _, each := range to {
		each.Tell(n)
	}
	for i, c := range clients {
		if _, err := io.ReadFull(c, make([]byte, size)); err != nil {
			t.Fatalf("client %d: %v", i, err)
		}
	}
}
