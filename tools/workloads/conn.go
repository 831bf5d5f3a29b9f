package main

import (
	"bufio"
	"cmp"
	"fmt"
	"net"
	"strconv"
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

func dial(addr string) (*conn, error) {
	c, err := net.DialTimeout("tcp", addr, replyTimeout)
	if err != nil {
		return nil, err
	}
	return &conn{Conn: c, in: bufio.NewReader(c)}, nil
}

// do sends a pipeline and reads its replies. After an error, the connection is unusable.
func (c *conn) do(commands []command) (o outcome, err error) {
	c.out = c.out[:0]
	for _, words := range commands {
		c.header('*', len(words))
		for _, word := range words {
			c.header('$', len(word))
			c.out = append(append(c.out, word...), "\r\n"...)
		}
	}
	if _, err = c.Write(c.out); err != nil {
		return o, err
	}
	err = c.discard(len(commands), &o)
	return o, err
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
