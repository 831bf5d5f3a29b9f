package main

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"
)

const slots = 1 << 14

// A router sends each pipeline to the owner of its first key, as a Redis Cluster client does. It follows no
// redirections, which therefore count as failures.
type router struct {
	conns  *pool
	owners [slots]string
}

// newRouter asks a server for the owners of the slots.
func newRouter(conns *pool, addr string) (*router, error) {
	c, err := conns.get(addr)
	if err != nil {
		return nil, err
	}
	defer conns.put(addr, c)
	if err := c.send(command{"CLUSTER", "SLOTS"}); err != nil {
		return nil, err
	}
	ranges, err := c.read()
	if err != nil {
		return nil, fmt.Errorf("get the slots of %s: %w", addr, err)
	}
	r := &router{conns: conns}
	for _, item := range ranges.items {
		fields := item.items
		if len(fields) < 3 || len(fields[2].items) < 2 {
			continue
		}
		first, _ := strconv.Atoi(fields[0].text)
		last, _ := strconv.Atoi(fields[1].text)
		owner := net.JoinHostPort(fields[2].items[0].text, fields[2].items[1].text)
		for slot := max(first, 0); slot <= min(last, slots-1); slot++ {
			r.owners[slot] = owner
		}
	}
	if slot := slices.Index(r.owners[:], ""); slot >= 0 {
		return nil, fmt.Errorf("%s reports no owner of slot %d", addr, slot)
	}
	return r, nil
}

func (r *router) do(commands []command) (outcome, error) {
	addr := r.owners[slotOf(commands[0][1])]
	c, err := r.conns.get(addr)
	if err != nil {
		return outcome{}, err
	}
	defer r.conns.put(addr, c) // even after an error, which ends the run
	return c.do(commands)
}

// slotOf returns the slot of a key without a hash tag, from its CRC-16/XMODEM.
func slotOf(key string) int {
	var crc uint16
	for _, b := range []byte(key) {
		crc ^= uint16(b) << 8
		for range 8 {
			crc = crc<<1 ^ (crc>>15)*0x1021
		}
	}
	return int(crc % slots)
}

// A pool holds the idle connections that routers share.
type pool struct {
	login login
	mu    sync.Mutex
	idle  map[string][]*conn
}

func (p *pool) get(addr string) (c *conn, err error) {
	p.mu.Lock()
	if idle := p.idle[addr]; len(idle) > 0 {
		c, p.idle[addr] = idle[len(idle)-1], idle[:len(idle)-1]
	}
	p.mu.Unlock()
	if c == nil {
		if c, err = p.login.dial(addr); err != nil {
			return nil, err
		}
	}
	_ = c.SetDeadline(time.Now().Add(replyTimeout)) // fails only on a closed connection
	return c, nil
}

func (p *pool) put(addr string, c *conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.idle[addr] = append(p.idle[addr], c)
}

func (p *pool) close() {
	for _, idle := range p.idle {
		for _, c := range idle {
			c.Close()
		}
	}
}
