package main

import (
	"bufio"
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"
)

// replyTimeout ends the run if a server hangs.
const replyTimeout = time.Minute

type command []string

// conn is a RESP2 connection. It discards replies, so that the load generator leaves most of the CPU to the servers.
type conn struct {
	net.Conn
	in  *bufio.Reader
	out []byte
}

// outcome summarizes the replies to a pipeline.
type outcome struct {
	failure string // the first error reply, even if it is inside an array
	null    bool   // a reply was null
}

// tlsScheme starts the address of a server that requires TLS.
const tlsScheme = "rediss://"

// A login holds the credentials for servers that require TLS.
type login struct {
	tls      *tls.Config
	password string
}

func (l login) dial(addr string) (*conn, error) {
	dialer := &net.Dialer{Timeout: replyTimeout}
	addr, encrypted := strings.CutPrefix(addr, tlsScheme)
	if !encrypted {
		raw, err := dialer.Dial("tcp", addr)
		if err != nil {
			return nil, err
		}
		return &conn{Conn: raw, in: bufio.NewReader(raw)}, nil
	}
	raw, err := tls.DialWithDialer(dialer, "tcp", addr, l.tls)
	if err != nil {
		return nil, err
	}
	c := &conn{Conn: raw, in: bufio.NewReader(raw)}
	_ = c.SetDeadline(time.Now().Add(replyTimeout)) // fails only on a closed connection
	o, err := c.do([]command{{"AUTH", l.password}})
	if err == nil && o.failure != "" {
		err = fmt.Errorf("log in to %s: %s", addr, o.failure)
	}
	if err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

// do sends a pipeline and reads its replies. After an error, the connection is unusable.
func (c *conn) do(commands []command) (o outcome, err error) {
	if err = c.send(commands...); err != nil {
		return o, err
	}
	err = c.discard(len(commands), &o)
	return o, err
}

func (c *conn) send(commands ...command) error {
	c.out = c.out[:0]
	for _, words := range commands {
		c.header('*', len(words))
		for _, word := range words {
			c.header('$', len(word))
			c.out = append(append(c.out, word...), "\r\n"...)
		}
	}
	_, err := c.Write(c.out)
	return err
}

// expect reads exactly the given bytes, and fails at the first difference.
func (c *conn) expect(want string) error {
	for want != "" {
		if _, err := c.in.Peek(1); err != nil {
			return fmt.Errorf("wait for %.60q: %w", want, err)
		}
		got, _ := c.in.Peek(min(len(want), c.in.Buffered()))
		if string(got) != want[:len(got)] {
			return fmt.Errorf("got %.60q, want %.60q", got, want)
		}
		want = want[len(got):]
		_, _ = c.in.Discard(len(got)) // the bytes are buffered
	}
	return nil
}

// A reply is an array, or the text of any other type.
type reply struct {
	text  string
	items []reply
}

// read parses one reply, whose strings must not contain line breaks. An error reply becomes an error.
func (c *conn) read() (r reply, err error) {
	line, err := c.in.ReadString('\n')
	if err != nil {
		return r, err
	}
	r.text = strings.TrimSpace(line[1:])
	n, _ := strconv.Atoi(r.text)
	switch {
	case line[0] == '-':
		return r, errors.New(r.text)
	case line[0] == '$' && n >= 0:
		line, err = c.in.ReadString('\n')
		r.text = strings.TrimSpace(line)
	case line[0] == '*':
		for ; n > 0 && err == nil; n-- {
			var item reply
			item, err = c.read()
			r.items = append(r.items, item)
		}
	}
	return r, err
}

func (c *conn) header(kind byte, n int) {
	c.out = append(strconv.AppendInt(append(c.out, kind), int64(n), 10), "\r\n"...)
}

// discard reads the given number of replies, and records their outcome in o.
func (c *conn) discard(replies int, o *outcome) error {
	for ; replies > 0; replies-- {
		line, err := c.in.ReadSlice('\n')
		if err != nil {
			return err
		}
		if len(line) < 3 {
			return fmt.Errorf("invalid reply %q", line)
		}
		kind, text := line[0], line[1:len(line)-2]
		switch kind {
		case '+', ':':
			continue
		case '-':
			o.failure = cmp.Or(o.failure, string(text), "empty error reply")
			continue
		}
		n, err := strconv.Atoi(string(text))
		switch {
		case err != nil || kind != '$' && kind != '*':
			return fmt.Errorf("invalid reply %q", line)
		case n < 0:
			o.null = true
		case kind == '*':
			replies += n
		default:
			if _, err := c.in.Discard(n + 2); err != nil {
				return err
			}
		}
	}
	return nil
}
