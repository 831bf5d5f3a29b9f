package host

import (
	"io"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/memnet"
)

// A server that stops gracefully must tell the others while they still accept its calls. They would otherwise take the
// stop for a crash, and disconnect the subscribers of its channels (rule 54).
func TestStopKeepsSubscribers(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		r := startPoliteRing(t, 3, func(c *Config) { c.Resp = "127.0.0.1:0" })
		exchange := func(conn io.ReadWriter, command, want string) {
			t.Helper()
			if _, err := io.WriteString(conn, command+"\r\n"); err != nil {
				t.Fatalf("%s: %v", command, err)
			}
			got := make([]byte, len(want))
			if _, err := io.ReadFull(conn, got); err != nil || string(got) != want {
				t.Fatalf("%s: got %q, %v, want %q", command, got, err, want)
			}
		}
		subscriber := visit(t, r.Ring[2].Doors()[0])
		exchange(subscriber, "SUBSCRIBE a", "*3\r\n$9\r\nsubscribe\r\n$1\r\na\r\n:1\r\n")
		exchange(visit(t, r.Ring[0].Doors()[0]), "PUBLISH a 1", ":1\r\n")
		r.stop(0, 1)
		time.Sleep(30 * time.Second) // a crash is noticed within 28 s
		exchange(subscriber, "PING", "*3\r\n$7\r\nmessage\r\n$1\r\na\r\n$1\r\n1\r\n*2\r\n$4\r\npong\r\n$0\r\n\r\n")
	})
}
