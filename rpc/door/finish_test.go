package door

import (
	"bytes"
	"io"
	"math/rand/v2"
	"testing"
)

// Replies stay whole and in order when one client reads late and another has gone.
func TestFinishRunsWithSlowAndClosedClients(t *testing.T) {
	withAndWithoutTLS(t, func(t *testing.T, f *loopFixture) {
		const slow, prompt, gone = 0, 1, 2
		clients := []*loopClient{f.dial(), f.dial(), f.dial()}
		random := rand.NewChaCha8([32]byte{})
		var unread [3][]byte
		read := func(i int) {
			got := make([]byte, len(unread[i]))
			if _, err := io.ReadFull(clients[i].replies, got); err != nil || !bytes.Equal(got, unread[i]) {
				t.Fatalf("client %d has not got its %d bytes: %v", i, len(got), err)
			}
			unread[i] = nil
		}
		for queued := 0; queued < 3; clients = clients[:gone] {
			var conns []*conn
			var replies []*buffer
			for i, c := range clients {
				eventually(t, "the connection is idle", func() bool { return c.server.parking.claim(0, 0) })
				b := &buffer{bytes: make([]byte, 10_007)}
				_, _ = random.Read(b.bytes)
				unread[i] = append(unread[i], b.bytes...)
				conns, replies = append(conns, c.server), append(replies, b)
			}
			if len(clients) > gone {
				must(t, clients[gone].socket.SetLinger(0))
				must(t, clients[gone].socket.Close())
			}
			for i, c := range conns {
				c.finishRun(replies[i])
			}
			read(prompt)
			r := &conns[slow].replies
			r.mu.Lock()
			queued = len(r.queue)
			r.mu.Unlock()
		}
		read(slow)
	})
}
