package main

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
)

const keys = 30_000

var value = strings.Repeat("v", 100)

// load is a command and its pipeline depth.
type load struct {
	command string
	depth   int
}

func (l load) String() string {
	if l.depth == 1 {
		return l.command
	}
	return fmt.Sprintf("%s, %d at once", l.command, l.depth)
}

// system is a system under test, represented by connections to its servers.
type system struct {
	clients []*client
	confirm string // sent after each pipeline of SETs; the reply must be :1
}

// client is a connection to one server, with the keys that the server owns. It speaks RESP directly, because a Go
// client library would use more CPU than the servers do.
type client struct {
	conn net.Conn
	in   *bufio.Reader
	keys []string
}

// slots asks a Redis Cluster for the hash slot of each key. The slots are the same in both systems.
func slots(address string) ([]int64, error) {
	ctx := context.Background()
	c := redis.NewClient(&redis.Options{Addr: address})
	defer c.Close()
	p := c.Pipeline()
	replies := make([]*redis.IntCmd, keys)
	for i := range replies {
		replies[i] = p.ClusterKeySlot(ctx, key(i))
	}
	_, err := p.Exec(ctx)
	all := make([]int64, keys)
	for i, r := range replies {
		all[i] = r.Val()
	}
	return all, err
}

func key(i int) string { return fmt.Sprint("key:", i) }

// connect fetches the slot map from a server, and distributes n clients over the slot owners.
func connect(address string, slots []int64, n int, confirm string) (*system, error) {
	c := redis.NewClient(&redis.Options{Addr: address})
	defer c.Close()
	shards, err := c.ClusterShards(context.Background()).Result()
	if err != nil {
		return nil, err
	}
	owned := make(map[string][]string)
	for _, shard := range shards {
		for _, n := range shard.Nodes {
			if n.Role != "master" {
				continue
			}
			for i, slot := range slots {
				if slices.ContainsFunc(shard.Slots, func(r redis.SlotRange) bool { return r.Start <= slot && slot <= r.End }) {
					addr := fmt.Sprintf("%s:%d", n.IP, n.Port)
					owned[addr] = append(owned[addr], key(i))
				}
			}
		}
	}
	sys := &system{confirm: confirm}
	for len(sys.clients) < n {
		for addr, keys := range owned {
			conn, err := net.Dial("tcp", addr)
			if err != nil {
				return nil, err
			}
			sys.clients = append(sys.clients, &client{conn, bufio.NewReader(conn), keys})
		}
	}
	return sys, nil
}

// measure runs all clients for duration d, and returns the throughput in commands per second.
func (s *system) measure(l load, d time.Duration) (float64, error) {
	var done atomic.Int64
	errs := make([]error, len(s.clients))
	var wait sync.WaitGroup
	begin := time.Now()
	for i, c := range s.clients {
		wait.Go(func() {
			for time.Since(begin) < d && errs[i] == nil {
				errs[i] = c.send(l, s.confirm)
				done.Add(int64(l.depth))
			}
		})
	}
	wait.Wait()
	i := max(0, slices.IndexFunc(errs, func(err error) bool { return err != nil }))
	return float64(done.Load()) / time.Since(begin).Seconds(), errs[i] // the first error is enough
}

// send sends commands with random keys, and reads the replies.
func (c *client) send(l load, confirm string) error {
	var wire bytes.Buffer
	for range l.depth {
		key := c.keys[rand.IntN(len(c.keys))]
		if l.command == "GET" {
			fmt.Fprintf(&wire, "*2\r\n$3\r\nGET\r\n$%d\r\n%s\r\n", len(key), key)
		} else {
			fmt.Fprintf(&wire, "*3\r\n$3\r\nSET\r\n$%d\r\n%s\r\n$%d\r\n%s\r\n", len(key), key, len(value), value)
		}
	}
	if l.command == "GET" {
		confirm = ""
	}
	wire.WriteString(confirm)
	if _, err := c.conn.Write(wire.Bytes()); err != nil {
		return err
	}
	for range l.depth {
		if err := c.reply(); err != nil {
			return err
		}
	}
	if confirm != "" {
		line, err := c.in.ReadString('\n')
		if err != nil {
			return err
		}
		if line != ":1\r\n" {
			return fmt.Errorf("no replica acknowledged the write: %q", line)
		}
	}
	return nil
}

// reply reads the reply to a SET or GET.
func (c *client) reply() error {
	line, err := c.in.ReadSlice('\n')
	switch {
	case err != nil:
		return err
	case line[0] == '-':
		return fmt.Errorf("%s", bytes.TrimSpace(line))
	case line[0] == '$' && line[1] != '-': // a non-nil bulk string, whose data follows
		_, err = c.in.Discard(len(value) + 2)
		return err
	}
	return nil
}
