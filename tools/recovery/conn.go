package main

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"time"
)

// replyTimeout is longer than the servers' own timeouts, so that their errors are the ones reported.
const replyTimeout = 30 * time.Second

// conn is a Redis connection. It never retries, so that every error is counted. The zero value is ready to use.
type conn struct {
	addr string
	raw  net.Conn
	in   *bufio.Reader
	out  []byte
}

func (c *conn) close() {
	if c.raw != nil {
		c.raw.Close()
		c.raw = nil
	}
}

// exchange sends c.out, and calls read for the replies. It reconnects after an error or a change of address.
func (c *conn) exchange(ctx context.Context, addr string, read func() error) error {
	if c.raw == nil || c.addr != addr {
		c.close()
		raw, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
		if err != nil {
			return err
		}
		c.addr, c.raw, c.in = addr, raw, bufio.NewReader(raw)
	}
	raw := c.raw
	defer context.AfterFunc(ctx, func() { raw.Close() })()
	_ = raw.SetDeadline(time.Now().Add(replyTimeout)) // fails only on a closed connection
	_, err := raw.Write(c.out)
	if err == nil {
		err = read()
	}
	if err != nil {
		c.close()
	}
	return err
}

// appendSet appends the command of a write.
func (d dataset) appendSet(dst []byte, w write) []byte {
	key := keyName(w.key)
	dst = fmt.Appendf(dst, "*3\r\n$3\r\nSET\r\n$%d\r\n%s\r\n$%d\r\n", len(key), key, d.valueBytes)
	return append(d.appendValue(dst, w), "\r\n"...)
}

// set sends a pipeline of writes, and returns nil if all were acknowledged.
func (c *conn) set(ctx context.Context, addr string, d dataset, writes []write) error {
	c.out = c.out[:0]
	for _, w := range writes {
		c.out = d.appendSet(c.out, w)
	}
	return c.exchange(ctx, addr, func() (failure error) {
		for range writes {
			line, _, err := c.in.ReadLine()
			if err != nil {
				return cmp.Or(failure, err)
			}
			if string(line) != "+OK" && failure == nil {
				failure = fmt.Errorf("SET: %.200s", line)
			}
		}
		return failure
	})
}

// info returns the reply to INFO.
func info(ctx context.Context, addr string) (string, error) {
	c := conn{out: []byte("INFO\r\n")}
	defer c.close()
	var reply []byte
	err := c.exchange(ctx, addr, func() error {
		var size uint16
		if _, err := fmt.Fscanf(c.in, "$%d\n", &size); err != nil {
			return fmt.Errorf("INFO: %w", err)
		}
		reply = make([]byte, size)
		_, err := io.ReadFull(c.in, reply)
		return err
	})
	return string(reply), err
}
