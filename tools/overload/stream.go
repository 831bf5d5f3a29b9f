package main

import (
	"bufio"
	"context"
	"net"
	"regexp"
	"sync"
)

// keyNumber marks the places in a request that receive the number of its keys.
const keyNumber = "########"

// neverRepeated is how many numbers fit in keyNumber.
const neverRepeated = 100_000_000

// A stream describes the requests of a pipelined protocol. They are encoded only once, to leave the CPU to the servers.
type stream struct {
	request string
	replies int // for each request
	read    func(*bufio.Reader) (outcome, error)
	keys    int  // how many numbers the requests cycle through
	private bool // each client has its own numbers, because the commands of a request depend on each other
}

func (s stream) driver() driver {
	places := regexp.MustCompile(keyNumber).FindAllStringIndex(s.request, -1)
	return func(ctx context.Context, c *client, addr string) error {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
		if err != nil {
			return err
		}
		// Without a limit, a thousand blocked connections would exhaust the kernel's memory for TCP, which the servers need.
		_ = conn.(*net.TCPConn).SetWriteBuffer(128 << 10) // fails only on a closed connection
		c.mu.Lock()
		c.pipelined = true
		c.mu.Unlock()
		var writer sync.WaitGroup
		defer writer.Wait()
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		context.AfterFunc(ctx, func() { conn.Close() })
		writer.Go(func() { s.send(ctx, c, conn, places) })
		in := bufio.NewReaderSize(conn, 32<<10)
		for {
			o, err := readMany(in, s.replies, s.read)
			if err != nil {
				return err
			}
			c.finish(o, 1)
		}
	}
}

func (s stream) send(ctx context.Context, c *client, conn net.Conn, places [][]int) {
	var out []byte
	size, sent := len(s.request), 0
	for {
		n := c.take(ctx, max(1, 256<<10/size))
		if n == 0 {
			return
		}
		for len(out) < n*size {
			out = append(out, s.request...)
		}
		base, first := c.index*s.keys, sent
		if !s.private {
			base, first = 0, int(c.crowd.serial.Add(int64(n)))-n
		}
		for i := range n {
			for _, place := range places {
				putDigits(out[i*size:][place[0]:place[1]], base+(first+i)%s.keys)
			}
		}
		sent += n
		if _, err := conn.Write(out[:n*size]); err != nil {
			return // the reader fails too, after it has read the server's last replies
		}
	}
}

func putDigits(digits []byte, n int) {
	for i := len(digits) - 1; i >= 0; i, n = i-1, n/10 {
		digits[i] = '0' + byte(n%10)
	}
}

// readMany reads n replies, and combines their outcomes.
func readMany(in *bufio.Reader, n int, read func(*bufio.Reader) (outcome, error)) (all outcome, err error) {
	for range n {
		o, err := read(in)
		if err != nil {
			return all, err
		}
		all = all.then(o)
	}
	return all, nil
}
