package activity

import (
	"cmp"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// The slowest commands are kept for each of the last slowestPeriods periods, the current one included.
	periodSeconds  = 10
	slowestPeriods = 6
	maxSlowest     = 10
)

// period holds the slowest commands of periodSeconds.
type period struct {
	number atomic.Int64 // counted from 1
	floor  atomic.Int64 // the latency that a command must exceed to be kept

	mu       sync.Mutex
	used     int
	commands [maxSlowest]Command
}

func periodOf(second int64) int64 { return (second-1)/periodSeconds + 1 }

func (b *Batch) period() (*period, int64) {
	number := periodOf(b.number)
	return &b.t.slowest[number%int64(len(b.t.slowest))], number
}

// Slow reports whether the batch is among the slowest recent ones. If so, the caller describes one of its commands with
// [Batch.Describe] or [Batch.DescribeOp].
func (b *Batch) Slow() bool {
	if b.t == nil {
		return false
	}
	p, number := b.period()
	return p.number.Load() != number || int64(b.took) > p.floor.Load()
}

// Describe records the command that represents a slow batch. For name and args, see [Command.SetArgs].
func (b *Batch) Describe(from Origin, now time.Time, name string, args [][]byte) {
	p, number := b.period()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.number.Load() < number {
		p.used = 0
		p.floor.Store(-1)
		p.number.Store(number)
	}
	if p.number.Load() != number || int64(b.took) <= p.floor.Load() {
		return
	}
	c := p.fastest()
	if p.used < maxSlowest {
		c = &p.commands[p.used]
		p.used++
	}
	c.Origin, c.At, c.Took, c.Protocol, c.Batch = from, now, b.took, b.protocol, b.size
	c.SetArgs(name, args)
	if p.used == maxSlowest {
		p.floor.Store(int64(p.fastest().Took))
	}
}

// DescribeOp is Describe for an operation on one key, given as it is stored in the ring. Its name may be empty.
func (b *Batch) DescribeOp(client net.Addr, now time.Time, name string, stored []byte) {
	key := b.t.split(stored)
	switch from := (Origin{Database: max(key.Database, 0), Client: client}); {
	case key.Database < 0:
		b.Describe(from, now, name, internalKey)
	case len(key.Name) == 0:
		b.Describe(from, now, name, nil)
	default:
		b.Describe(from, now, name, [][]byte{key.Name})
	}
}

var internalKey = [][]byte{[]byte("(internal)")}

func (p *period) fastest() *Command {
	c := &p.commands[0]
	for i := range p.used {
		if p.commands[i].Took < c.Took {
			c = &p.commands[i]
		}
	}
	return c
}

// slowestAt returns the slowest commands of the periods up to the given second, slowest first.
func (t *Tracker) slowestAt(second int64) (all []Command) {
	for i := range t.slowest {
		p := &t.slowest[i]
		p.mu.Lock()
		if periodOf(second)-p.number.Load() < slowestPeriods {
			for j := range p.used {
				all = append(all, p.commands[j].Clone())
			}
		}
		p.mu.Unlock()
	}
	slices.SortFunc(all, func(a, b Command) int { return cmp.Or(cmp.Compare(b.Took, a.Took), b.At.Compare(a.At)) })
	return all[:min(len(all), maxSlowest)]
}
