package main

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

const slots = 1 << 14

// A router sends each command to the owner of its key, as a Redis Cluster client does. It follows no redirections,
// which therefore count as failures.
type router struct {
	conns  *pool
	owners [slots]string
}

// newRouters returns a router for each address of a system, because the addresses may belong to separate rings. The
// caller must close the pool, even after an error.
func newRouters(s *system) (routers []*router, conns *pool, err error) {
	conns = &pool{login: s.login, idle: make(map[string][]*conn)}
	for _, addr := range s.addrs {
		r, err := newRouter(conns, addr)
		if err != nil {
			return nil, conns, err
		}
		routers = append(routers, r)
	}
	return routers, conns, nil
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

// do sends the parts of a pipeline to their owners at once. A final WAIT or WAITAOF follows every part.
func (r *router) do(commands []command) (o outcome, err error) {
	type part struct {
		addr     string
		commands []command
		conn     *conn
	}
	var parts []part
	for _, c := range commands {
		if strings.HasPrefix(c[0], "WAIT") {
			for i := range parts {
				parts[i].commands = append(parts[i].commands, c)
			}
			continue
		}
		addr := r.owners[slotOf(c[1])]
		i := slices.IndexFunc(parts, func(p part) bool { return p.addr == addr })
		if i < 0 {
			i, parts = len(parts), append(parts, part{addr: addr})
		}
		parts[i].commands = append(parts[i].commands, c)
	}
	for i := range parts {
		p := &parts[i]
		if p.conn, err = r.conns.get(p.addr); err != nil {
			return o, err
		}
		defer r.conns.put(p.addr, p.conn) // even after an error, which ends the run
		if err := p.conn.send(p.commands...); err != nil {
			return o, err
		}
	}
	for _, p := range parts {
		if err := p.conn.discard(len(p.commands), &o); err != nil {
			return o, err
		}
	}
	return o, nil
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
