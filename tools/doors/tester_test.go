package doors_test

import (
	"io"
	"net"
	"strings"
	"testing"

	"github.com/chordkv/chord/tools/doors/differ"
)

// TestTesterFindsNothingBetweenEqualServers checks that replies that depend on the clock are not reported as
// differences.
func TestTesterFindsNothingBetweenEqualServers(t *testing.T) {
	for _, p := range []differ.Protocol{differ.RESP(2), differ.RESP(3)} {
		compare(t, p, redisServer(t), redisServer(t), 1, 5000)
	}
	for _, p := range []differ.Protocol{differ.Memcached(), differ.Meta()} {
		compare(t, p, memcachedServer(t), memcachedServer(t), 1, 5000)
	}
}

// TestTesterNoticesAndShortens injects a fault between the tester and a correct server, so that GETDEL does not delete.
func TestTesterNoticesAndShortens(t *testing.T) {
	t.Parallel()
	server, yardstick := redisServer(t), redisServer(t)
	faulty := func() (net.Conn, error) {
		c, err := server.dial()
		return rewritten{c, strings.NewReplacer("$6\r\nGETDEL\r\n", "$5\r\nGETEX\r\n")}, err
	}
	tester := differ.Tester{Protocol: differ.RESP(2), Got: faulty, Want: yardstick.dial}
	found, err := tester.Run(1, 5000)
	if err != nil {
		t.Fatal(err)
	}
	if len(found) == 0 {
		t.Fatal("not noticed")
	}
	for _, f := range found {
		if len(f.Commands) > 6 || !strings.Contains(strings.Join(f.Commands, "\n"), "GETDEL") {
			t.Errorf("want a few commands, and GETDEL among them, got\n%v", f)
		}
	}
}

// rewritten is a connection that modifies the data written to it.
type rewritten struct {
	net.Conn
	change *strings.Replacer
}

func (c rewritten) Write(b []byte) (int, error) {
	_, err := io.WriteString(c.Conn, c.change.Replace(string(b)))
	return len(b), err
}
