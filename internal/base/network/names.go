package network

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// patience is how long Resolve waits for DNS before it uses the last known addresses. It is well below the time after
	// which a server declares a silent peer down.
	patience = 100 * time.Millisecond
	// LookupTimeout limits a lookup that continues in the background. It allows for several slow search domains.
	LookupTimeout = 30 * time.Second
	// maxNames limits the remembered names. The one that has been unused for the longest time gives way.
	maxNames = 4096
)

// nameTable holds the last known addresses of host names. As in RFC 8767, they serve only while DNS gives no timely
// answer. An answer that the name does not exist removes them.
type nameTable struct {
	mu     sync.Mutex
	byHost map[string]*name
}

type name struct {
	ips       []net.IPAddr // immutable; nil if none is known
	confirmed bool         // ips is the result of the latest finished lookup
	slow      bool         // that lookup took longer than patience
	used      time.Time
	pending   *lookup
}

// lookup is a DNS lookup that its callers share. It outlives them, so that a late answer serves their next attempt.
type lookup struct {
	began time.Time
	done  chan struct{}
	ips   []net.IPAddr
	err   error
}

var (
	systemNames   nameTable
	replacedNames atomic.Pointer[nameTable]
)

func names() *nameTable {
	if t := replacedNames.Load(); t != nil {
		return t
	}
	return &systemNames
}

// NameOf returns the host of HOST:PORT if it is a name, and "" if it is an IP address, a guest's or missing.
func NameOf(addr string) string {
	host, _, _ := net.SplitHostPort(addr) // it is empty if addr is malformed
	if isIP(host) || IsGuest(addr) {
		return ""
	}
	return host
}

func isIP(host string) bool {
	_, err := netip.ParseAddr(host)
	return err == nil
}

// Resolve is like Refresh, but returns the last known addresses if DNS is slow or fails.
func Resolve(ctx context.Context, host string) ([]net.IPAddr, error) {
	if isIP(host) {
		return Lookup(ctx, host)
	}
	n := names().start(host)
	if n.ips == nil {
		return n.pending.wait(ctx, host)
	}
	if n.slow {
		return n.ips, nil
	}
	ctx, cancel := context.WithDeadline(ctx, n.pending.began.Add(patience))
	defer cancel()
	ips, err := n.pending.wait(ctx, host)
	if err != nil && !notFound(err) {
		return n.ips, nil
	}
	return ips, err
}

// Refresh looks up a host, and remembers the answer even if it arrives after ctx has ended. The caller must not modify
// the result.
func Refresh(ctx context.Context, host string) ([]net.IPAddr, error) {
	if isIP(host) {
		return Lookup(ctx, host)
	}
	return names().start(host).pending.wait(ctx, host)
}

// Prefetch starts to look up a name, so that its addresses are known if DNS fails later.
func Prefetch(host string) { names().start(host) }

// LastKnown returns the remembered addresses of a name, and whether the latest finished lookup has returned them.
func LastKnown(host string) (ips []net.IPAddr, confirmed bool) {
	t := names()
	t.mu.Lock()
	defer t.mu.Unlock()
	if n := t.byHost[host]; n != nil {
		return n.ips, n.confirmed
	}
	return nil, false
}

// Recall supplies the addresses that a name had in an earlier run, unless newer ones are known.
func Recall(host string, ips []net.IPAddr) {
	t := names()
	t.mu.Lock()
	defer t.mu.Unlock()
	if n := t.entry(host); n.ips == nil && len(ips) > 0 {
		n.ips = ips
	}
}

// entry returns the entry of a name, and adds it if necessary. The caller must hold t.mu.
func (t *nameTable) entry(host string) *name {
	if t.byHost == nil {
		t.byHost = make(map[string]*name)
	}
	n := t.byHost[host]
	if n == nil {
		if len(t.byHost) >= maxNames {
			t.evict()
		}
		n = new(name)
		t.byHost[host] = n
	}
	n.used = time.Now()
	return n
}

func (t *nameTable) evict() {
	victim, oldest := "", time.Now()
	for host, n := range t.byHost {
		if !n.used.After(oldest) {
			victim, oldest = host, n.used
		}
	}
	delete(t.byHost, victim)
}

// start ensures that a lookup of the name is in flight, and returns a copy of the name's entry.
func (t *nameTable) start(host string) name {
	t.mu.Lock()
	defer t.mu.Unlock()
	n := t.entry(host)
	if n.pending == nil {
		n.pending = &lookup{began: time.Now(), done: make(chan struct{})}
		go t.run(Current(), host, n, n.pending)
	}
	return *n
}

func (t *nameTable) run(stack Stack, host string, n *name, l *lookup) {
	defer close(l.done)
	ctx, cancel := context.WithTimeout(context.Background(), LookupTimeout)
	defer cancel()
	l.ips, l.err = stack.Lookup(ctx, host)

	t.mu.Lock()
	defer t.mu.Unlock()
	n.pending, n.confirmed, n.slow = nil, l.err == nil, time.Since(l.began) > patience
	switch {
	case l.err == nil:
		n.ips = l.ips
	case notFound(l.err):
		delete(t.byHost, host)
	}
}

func (l *lookup) wait(ctx context.Context, host string) ([]net.IPAddr, error) {
	select {
	case <-l.done:
		return l.ips, l.err
	case <-ctx.Done():
		return nil, &net.DNSError{Err: "no answer from DNS in time", Name: host, IsTimeout: true, UnwrapErr: ctx.Err()}
	}
}

func notFound(err error) bool {
	var dns *net.DNSError
	return errors.As(err, &dns) && dns.IsNotFound
}
