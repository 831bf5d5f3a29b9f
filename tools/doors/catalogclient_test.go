package doors_test

import (
	"bufio"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/tools/doors/differ"
)

var (
	respProtocol   = differ.RESP(2) // its functions handle both versions
	streamProtocol = differ.Streams(2)
)

// rawClient is a Redis connection that returns replies as the server has encoded them.
type rawClient struct {
	t    *testing.T
	conn net.Conn
	in   *bufio.Reader
}

func newRawClient(t *testing.T, server endpoint, version int) *rawClient {
	conn, err := server.dial()
	must(t, err)
	t.Cleanup(func() { conn.Close() })
	c := &rawClient{t, conn, bufio.NewReader(conn)}
	if version != 2 {
		c.do("HELLO", strconv.Itoa(version))
	}
	return c
}

func (c *rawClient) write(commands ...[]string) {
	var wire []byte
	for _, words := range commands {
		wire = fmt.Appendf(wire, "*%d\r\n", len(words))
		for _, word := range words {
			wire = append(append(fmt.Appendf(wire, "$%d\r\n", len(word)), word...), "\r\n"...)
		}
	}
	must(c.t, c.conn.SetWriteDeadline(time.Now().Add(time.Minute)))
	_, err := c.conn.Write(wire)
	must(c.t, err)
}

func (c *rawClient) read() string {
	must(c.t, c.conn.SetReadDeadline(time.Now().Add(time.Minute)))
	reply, err := respProtocol.Read(c.in)
	must(c.t, err)
	return reply
}

func (c *rawClient) do(words ...string) string {
	c.write(words)
	return c.read()
}

// pipeline, multi and script are the ways to send commands. Each returns one reply for each command.
func (c *rawClient) pipeline(commands [][]string, _ []string) (replies []string) {
	c.write(commands...)
	for range commands {
		replies = append(replies, c.read())
	}
	return replies
}

func (c *rawClient) multi(commands [][]string, _ []string) []string {
	c.write(slices.Concat([][]string{{"MULTI"}}, commands, [][]string{{"EXEC"}})...)
	c.read()
	for _, words := range commands {
		if reply := c.read(); reply != "+QUEUED\r\n" {
			c.t.Fatalf("%s did not queue %s: %q", c.conn.RemoteAddr(), words[0], reply)
		}
	}
	return c.elements(commands)
}

// callAll runs the commands in ARGV, each of which is preceded by its number of words.
const callAll = `local replies, at = {}, 1
while at <= #ARGV do
  local last = at + ARGV[at]
  replies[#replies + 1] = redis.pcall(unpack(ARGV, at + 1, last))
  at = last + 1
end
return replies`

func (c *rawClient) script(commands [][]string, keys []string) []string {
	eval := append([]string{"EVAL", callAll, strconv.Itoa(len(keys))}, keys...)
	for _, words := range commands {
		eval = append(append(eval, strconv.Itoa(len(words))), words...)
	}
	c.write(eval)
	return c.elements(commands)
}

// elements reads an array that has one reply for each command.
func (c *rawClient) elements(commands [][]string) (replies []string) {
	must(c.t, c.conn.SetReadDeadline(time.Now().Add(time.Minute)))
	if head, err := c.in.ReadString('\n'); head != fmt.Sprintf("*%d\r\n", len(commands)) {
		c.t.Fatalf("%s replied %q, %v to %d commands that begin with %s", c.conn.RemoteAddr(), head, err, len(commands), commands[0][0])
	}
	for range commands {
		replies = append(replies, c.read())
	}
	return replies
}

// infoField returns a numeric field of a reply to INFO, or -1 if there is none.
func infoField(reply, name string) int {
	_, rest, _ := strings.Cut(reply, "\n"+name+":")
	value, _, _ := strings.Cut(rest, "\r")
	n, err := strconv.Atoi(value)
	if err != nil {
		return -1
	}
	return n
}
