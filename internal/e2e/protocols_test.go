package e2e

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/freeport"
	"github.com/chordkv/chord/internal/testutil/testtier"
)

// TestEveryProtocolSurvivesAKill writes through gRPC, Redis and memcached at one server of three, and kills that
// server. The other two must return every write through every protocol, and accept new writes.
func TestEveryProtocolSurvivesAKill(t *testing.T) {
	quickTier(t)
	t.Parallel()
	ring := make([]*chordd, 3)
	for i := range ring {
		ring[i] = newChordd(t, fmt.Sprint("server ", i), "--vnodes", "4")
		ring[i].enableFrontends()
	}
	startAll(t, ring)
	waitSettled(t, ring...)

	protocols := []struct {
		name string
		put  func(d *chordd, key, value string) error
		get  func(d *chordd, key string) (string, error)
	}{
		{"grpc", (*chordd).grpcPut, (*chordd).grpcGet},
		{"redis", (*chordd).redisSet, func(d *chordd, key string) (string, error) { return d.redis("GET " + key) }},
		{"memcached", (*chordd).memcachedSet, (*chordd).memcachedGet},
	}
	want := make(map[string]string)
	// A request may fail while the ring fails over, and is then retried. A wrong value fails the test at once.
	write := func(d *chordd) {
		for _, p := range protocols {
			for i := range testtier.Pick(2, 4) {
				key := fmt.Sprint(p.name, "-", len(want))
				want[key] = fmt.Sprint("value-", i, "-of-", key)
				eventually(t, 20*time.Second, "written", func() error { return p.put(d, key, want[key]) })
			}
		}
	}
	read := func(d *chordd) {
		for _, p := range protocols {
			for key, value := range want {
				eventually(t, 20*time.Second, "read", func() error {
					got, err := p.get(d, key)
					if err == nil && got != value {
						t.Fatalf("%s at %s: %s is %q, want %q", p.name, d.name, key, got, value)
					}
					return err
				})
			}
		}
	}
	write(ring[0])
	ring[0].kill()
	read(ring[1])
	write(ring[1])
	read(ring[2])
}

// enableFrontends gives the server a Redis port and a memcached port. Call it before start.
func (d *chordd) enableFrontends() {
	d.resp, d.memcached = freeport.Take(d.t), freeport.Take(d.t)
	d.args = append(d.args, "--resp", d.resp, "--memcached", d.memcached)
}

func (d *chordd) grpcPut(key, value string) error {
	if out := chord(d.t, "put", key, value, "--server", d.listen); out.code != 0 {
		return errors.New(out.stderr)
	}
	return nil
}

// grpcGet returns an empty value for a missing key.
func (d *chordd) grpcGet(key string) (string, error) {
	const notFound = 3
	out := chord(d.t, "get", key, "--server", d.listen)
	if out.code != 0 && out.code != notFound {
		return "", errors.New(out.stderr)
	}
	return out.stdout, nil
}

// redis sends inline commands on one connection and returns the last reply: the content of a bulk string, or else the
// reply's line with its type byte. It cannot read arrays.
func (d *chordd) redis(commands ...string) (reply string, err error) {
	c, err := dialLines(d.resp)
	if err != nil {
		return "", err
	}
	defer c.Close()
	for _, command := range commands {
		reply, err = c.ask(command)
		switch {
		case err != nil:
			return "", err
		case strings.HasPrefix(reply, "-"):
			return "", errors.New(reply)
		case strings.HasPrefix(reply, "$") && reply != "$-1":
			if reply, err = c.line(); err != nil {
				return "", err
			}
		}
	}
	return reply, nil
}

func (d *chordd) redisSet(key, value string) error {
	_, err := d.redis("SET " + key + " " + value)
	return err
}

func (d *chordd) memcachedSet(key, value string) error {
	c, err := dialLines(d.memcached)
	if err != nil {
		return err
	}
	defer c.Close()
	reply, err := c.ask(fmt.Sprintf("set %s 0 0 %d\r\n%s", key, len(value), value))
	if err == nil && reply != "STORED" {
		err = errors.New(reply)
	}
	return err
}

// memcachedGet returns an empty value for a missing key.
func (d *chordd) memcachedGet(key string) (string, error) {
	c, err := dialLines(d.memcached)
	if err != nil {
		return "", err
	}
	defer c.Close()
	reply, err := c.ask("get " + key)
	switch {
	case err != nil || reply == "END":
		return "", err
	case !strings.HasPrefix(reply, "VALUE "):
		return "", errors.New(reply)
	}
	return c.line()
}

// lineConn is a connection for a protocol whose lines end in CRLF.
type lineConn struct {
	net.Conn
	reader *bufio.Reader
}

func dialLines(addr string) (*lineConn, error) {
	c, err := net.Dial("tcp", addr)
	if err != nil {
		return nil, err
	}
	_ = c.SetDeadline(time.Now().Add(patience(20 * time.Second))) // fails only on a closed connection
	return &lineConn{c, bufio.NewReader(c)}, nil
}

// ask sends a request and returns the first line of the reply.
func (c *lineConn) ask(request string) (string, error) {
	if _, err := io.WriteString(c, request+"\r\n"); err != nil {
		return "", err
	}
	return c.line()
}

func (c *lineConn) line() (string, error) {
	line, err := c.reader.ReadString('\n')
	return strings.TrimSuffix(line, "\r\n"), err
}
