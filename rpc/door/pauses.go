package door

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/rpc/internal/rawio"
)

// The kernel keeps receiving commands while a server is paused, and it records only when the last byte arrived. A
// Server therefore has a heartbeat. When a beat is overdue, it notes how much each connection has received. That input
// may be as old as the previous beat; see late.go.

const (
	// heartbeat is how often a Server that has connections notes that it is running.
	heartbeat = maxSilence / 2
	// lateBeat is the age at which a connection does not rely on the last beat. After a pause, connections may run before
	// the timer does.
	lateBeat = (heartbeat + maxSilence) / 2
)

// backlog describes the input that a connection had received when a pause ended.
type backlog struct {
	end     int64     // its length in bytes, from the start of the connection and beneath any TLS
	first   time.Time // the earliest time at which the unserved part can have arrived
	last    time.Time // when its last byte arrived
	noticed time.Time
	written uint64 // bytes that had been sent to the client
}

// pauses notices the pauses of a server.
type pauses struct {
	created time.Time
	beaten  atomic.Int64 // the last beat, counted from created; 0 while there are no connections

	mu    sync.Mutex
	conns map[*conn]struct{}
	timer *time.Timer
}

// watch adds a connection from which nothing has been read. It ignores one whose system does not report on its input.
func (p *pauses) watch(c *conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now() // first, so that a pause in this function is noticed by the next beat
	in, known := rawio.InputOf(c.descriptor())
	if !known {
		return
	}
	if len(p.conns) == 0 {
		p.conns, p.timer = make(map[*conn]struct{}), time.AfterFunc(heartbeat, p.tick)
		p.beaten.Store(p.sinceCreation(now))
	}
	p.conns[c] = struct{}{}
	if in.Oldest > maxSilence { // it has waited in the accept queue
		c.noteBacklog(in, now.Add(-in.Oldest), now)
	}
}

func (p *pauses) forget(c *conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.conns, c)
	if len(p.conns) == 0 && p.timer != nil {
		p.timer.Stop()
		p.beaten.Store(0)
	}
}

func (p *pauses) sinceCreation(t time.Time) int64 { return int64(t.Sub(p.created)) + 1 }

// suspected reports whether the server may have been paused just before now. It does not block.
func (p *pauses) suspected(now time.Time) bool {
	beaten := p.beaten.Load()
	return beaten != 0 && time.Duration(p.sinceCreation(now)-beaten) > lateBeat
}

// notice returns once the connections have the backlogs of all pauses before now.
func (p *pauses) notice(now time.Time) {
	if p.suspected(now) {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.beat()
	}
}

func (p *pauses) tick() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.conns) > 0 {
		p.timer.Reset(heartbeat)
		p.beat()
	}
}

// beat notes that the server is running. The caller holds the lock.
func (p *pauses) beat() {
	if len(p.conns) == 0 {
		return
	}
	now, previous := time.Now(), p.created.Add(time.Duration(p.beaten.Load()))
	if now.Sub(previous) > maxSilence {
		for c := range p.conns {
			asked := time.Now()
			if in, known := rawio.InputOf(c.descriptor()); known {
				c.noteBacklog(in, previous, asked)
			}
		}
	}
	p.beaten.Store(p.sinceCreation(now))
}

// noteBacklog tells a connection that its input may have been waiting since a time. Any goroutine may call it.
func (c *conn) noteBacklog(in rawio.Input, since, now time.Time) {
	b := &backlog{end: in.Bytes, first: since, last: now.Add(-in.Newest), noticed: now, written: rawio.PeerOf(c.descriptor()).Written}
	if b.last.Before(since) { // the input has waited for earlier commands, and not for the server
		b.last = since
	}
	earlier := c.late.noted.Load()
	if earlier != nil && earlier.last.After(earlier.first) && since.Sub(earlier.noticed) < maxSilence {
		b.first = earlier.first // the server has been paused again before the connection could run
	}
	if c.transport != nil {
		c.transport.offsets.wanted.Store(b.end)
	}
	c.late.noted.Store(b)
}
