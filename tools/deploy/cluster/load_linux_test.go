package cluster

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

const (
	clientTimeout = 5 * time.Second
	writeInterval = 50 * time.Millisecond
)

// target is how a Redis client in the cluster reaches the ring.
type target struct {
	services *services
	addr     string         // NAME.svc:PORT
	password string         // or a token
	roots    *x509.CertPool // nil for plaintext
	tlsName  string
}

type redisConn struct {
	net.Conn
	reader *bufio.Reader
}

func (g target) dial() (*redisConn, error) {
	addr, err := g.services.resolve(g.addr)
	if err != nil {
		return nil, err
	}
	conn, err := net.DialTimeout("tcp4", addr, clientTimeout)
	if err != nil {
		return nil, err
	}
	if g.roots != nil {
		conn = tls.Client(conn, &tls.Config{RootCAs: g.roots, ServerName: g.tlsName})
	}
	c := &redisConn{conn, bufio.NewReader(conn)}
	if _, err := c.do("AUTH", g.password); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// do runs one command on a new connection.
func (g target) do(args ...string) ([]string, error) {
	c, err := g.dial()
	if err != nil {
		return nil, err
	}
	defer c.Close()
	return c.do(args...)
}

// do returns the strings of the reply. A null is the empty string, and no string may contain a line break.
func (c *redisConn) do(args ...string) ([]string, error) {
	request := fmt.Appendf(nil, "*%d\r\n", len(args))
	for _, arg := range args {
		request = fmt.Appendf(request, "$%d\r\n%s\r\n", len(arg), arg)
	}
	_ = c.SetDeadline(time.Now().Add(clientTimeout)) // if this fails, so does Write
	if _, err := c.Write(request); err != nil {
		return nil, err
	}
	var reply []string
	for pending := 1; pending > 0; pending-- {
		line, err := c.reader.ReadString('\n')
		if err != nil {
			return nil, err
		}
		switch kind, text := line[0], strings.TrimSpace(line[1:]); {
		case kind == '-':
			return nil, errors.New(text)
		case kind == '*':
			n, _ := strconv.Atoi(text)
			pending += max(n, 0)
		case kind == '$' && text == "-1":
			reply = append(reply, "")
		case kind == '$':
			if line, err = c.reader.ReadString('\n'); err != nil {
				return nil, err
			}
			reply = append(reply, strings.TrimSpace(line))
		default:
			reply = append(reply, text)
		}
	}
	return reply, nil
}

// load writes a new key at every interval, and reconnects after each error. The value of a key is its name.
type load struct {
	target
	conn *redisConn
	sent int

	mu           sync.Mutex
	acknowledged []string
	last         time.Time     // of the latest acknowledgment
	failed       int           // since the last check
	pause        time.Duration // the longest time without an acknowledgment since the last check
}

func startLoad(t *testing.T, g target) *load {
	l := &load{target: g, last: time.Now()}
	every(t, writeInterval, func() error {
		l.sent++
		key := fmt.Sprint(g.addr, "/", l.sent)
		err := l.write(key)
		l.mu.Lock()
		defer l.mu.Unlock()
		if err != nil {
			l.failed++
			return nil
		}
		l.acknowledged, l.pause, l.last = append(l.acknowledged, key), max(l.pause, time.Since(l.last)), time.Now()
		return nil
	})
	return l
}

func (l *load) write(key string) (err error) {
	if l.conn == nil {
		if l.conn, err = l.dial(); err != nil {
			return err
		}
	}
	if _, err = l.conn.do("SET", key, key); err != nil {
		l.conn.Close()
		l.conn = nil
	}
	return err
}

func (l *load) keys() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.acknowledged)
}

// check waits for further writes to succeed, and then reads every key that was ever acknowledged.
func (l *load) check(t *testing.T, step string) {
	t.Helper()
	before := len(l.keys())
	eventually(t, "writes to succeed", func() error {
		if got := len(l.keys()) - before; got < 10 {
			return fmt.Errorf("%d writes were acknowledged", got)
		}
		return nil
	})
	keys := l.keys()
	for batch := range slices.Chunk(keys, 200) {
		var values []string
		eventually(t, "a read", func() (err error) {
			values, err = l.do(append([]string{"MGET"}, batch...)...)
			return err
		})
		if !slices.Equal(values, batch) {
			t.Fatalf("%s: acknowledged writes were lost: got %q, want %q", step, values, batch)
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	t.Logf("%s: all %d acknowledged writes are stored; %d attempts failed, and the longest pause was %.1f s", step, len(keys), l.failed, l.pause.Seconds())
	l.failed, l.pause = 0, 0
}
