package doors_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/tools/doors/servers"
)

// alone starts a single server, so that its memory use reflects only its frontends.
func alone(t *testing.T) *servers.Chordd {
	t.Helper()
	b, err := programs()
	must(t, err)
	c, err := b.Chordd(folder(t))
	must(t, err)
	t.Cleanup(c.Kill)
	return c
}

// memory returns a server's peak memory use in bytes.
func memory(t *testing.T, c *servers.Chordd) int {
	t.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", c.Pid()))
	if err != nil {
		t.Skip("this system does not report a process's memory use")
	}
	m := regexp.MustCompile(`VmHWM:\s*(\d+) kB`).FindSubmatch(status)
	n, err := strconv.Atoi(string(m[1]))
	must(t, err)
	return n << 10
}

func dial(t *testing.T, address string) net.Conn {
	t.Helper()
	c, err := net.Dial("tcp", address)
	must(t, err)
	t.Cleanup(func() { c.Close() })
	must(t, c.SetDeadline(time.Now().Add(time.Minute)))
	return c
}

// TestIdleConnections checks that an idle connection uses at most a quarter of the memory of a goroutine with a value
// buffer.
func TestIdleConnections(t *testing.T) {
	c := alone(t)
	before := memory(t, c)
	const count = 5000
	for i := range count {
		conn := dial(t, []string{c.Resp, c.Memcached}[i%2])
		question, answer := []string{"PING\r\n", "mn\r\n"}[i%2], []string{"+PONG\r\n", "MN\r\n"}[i%2]
		_, err := io.WriteString(conn, question)
		must(t, err)
		_, err = io.ReadFull(conn, make([]byte, len(answer)))
		must(t, err)
	}
	each := (memory(t, c) - before) / count
	t.Logf("%d KiB each", each>>10)
	if each > 40<<10 {
		t.Errorf("an idle connection uses %d bytes", each)
	}
}

// TestClientThatNeverReads requests a one-megabyte value two million times without reading the replies. The server
// stores the requests, but not their replies.
func TestClientThatNeverReads(t *testing.T) {
	c := alone(t)
	must(t, goRedis(t, endpoint{"tcp", c.Resp}).Set(t.Context(), "large", strings.Repeat("x", 1<<20), 0).Err())
	before := memory(t, c)
	for address, question := range map[string]string{c.Resp: "GET large\r\n", c.Memcached: "get large\r\n"} {
		conn := dial(t, address)
		if _, err := io.WriteString(conn, strings.Repeat(question, 2_000_000)); err != nil {
			t.Errorf("%s: the server has not accepted the pipeline: %v", address, err)
		}
	}
	must(t, goRedis(t, endpoint{"tcp", c.Resp}).Get(t.Context(), "large").Err()) // other clients are still served
	more := memory(t, c) - before
	t.Logf("%d MiB", more>>20)
	if more > 512<<20 {
		t.Errorf("memory use grew by %d MiB", more>>20)
	}
}

func TestTooMuchAnnounced(t *testing.T) {
	c := alone(t)
	before := memory(t, c)
	for _, test := range []struct{ door, sent, want string }{
		{c.Resp, "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$536870912\r\n", "-ERR Protocol error: invalid bulk length\r\n"},
		{c.Resp, "*2147483647\r\n", "-ERR Protocol error: invalid multibulk length\r\n"},
		{c.Memcached, "set k 0 0 536870912\r\n", "SERVER_ERROR object too large for cache\r\n"},
	} {
		conn := dial(t, test.door)
		_, err := io.WriteString(conn, test.sent)
		must(t, err)
		got := make([]byte, len(test.want))
		if n, err := io.ReadFull(conn, got); string(got[:n]) != test.want {
			t.Errorf("%q: got %q, %v; want %q", test.sent, got[:n], err, test.want)
		}
	}
	if more := memory(t, c) - before; more > 64<<20 {
		t.Errorf("memory use grew by %d MiB", more>>20)
	}
}

func TestLineWithoutEnd(t *testing.T) {
	c := alone(t)
	before := memory(t, c)
	for _, address := range []string{c.Resp, c.Memcached} {
		conn := dial(t, address)
		if _, err := io.Copy(conn, endless{}); errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("%s: the client was not disconnected", address)
		}
	}
	if more := memory(t, c) - before; more > 64<<20 {
		t.Errorf("memory use grew by %d MiB", more>>20)
	}
}

// endless is a reader that yields one infinitely long line.
type endless struct{}

func (endless) Read(b []byte) (int, error) { return copy(b, bytes.Repeat([]byte("x"), len(b))), nil }
