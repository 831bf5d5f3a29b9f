package connlimit

import (
	"sync"
	"time"
)

// Budget limits the connections of several ports together. It is safe for concurrent use, and so are its ports.
type Budget struct {
	limit     int
	onRefusal func()

	mu          sync.Mutex
	open        int
	lastRefusal time.Time
}

// New returns a budget of limit connections. onRefusal is called for each client that is refused, and may be nil.
func New(limit int, onRefusal func()) *Budget { return &Budget{limit: limit, onRefusal: onRefusal} }

// Limit returns the size of the budget.
func (b *Budget) Limit() int { return b.limit }

// Reserve returns how many connections a port may have even if other ports have used up the budget. An application that
// leaks connections to one port therefore does not close the others completely.
func (b *Budget) Reserve() int { return min(max(b.limit/128, 2), b.limit) }

// PerHolder returns how many connections may use the tokens of one name, so that some remain for other names.
func (b *Budget) PerHolder() int { return b.limit - b.limit/8 }

// Usage returns the number of connections, and the time of the latest refusal, which is zero if there was none.
func (b *Budget) Usage() (open int, lastRefusal time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.open, b.lastRefusal
}

// NoteRefusal records that a client has been refused.
func (b *Budget) NoteRefusal() {
	b.mu.Lock()
	b.lastRefusal = time.Now()
	b.mu.Unlock()
	if b.onRefusal != nil {
		b.onRefusal()
	}
}

// Port counts the connections of one listener.
type Port struct {
	Budget *Budget
	open   int // protected by Budget.mu
}

// NewPort returns a port without connections.
func (b *Budget) NewPort() *Port { return &Port{Budget: b} }

// Allowed returns how many connections the port may have now, including those that it has.
func (p *Port) Allowed() int {
	p.Budget.mu.Lock()
	defer p.Budget.mu.Unlock()
	return p.allowed()
}

func (p *Port) allowed() int {
	others := p.Budget.open - p.open
	return max(p.Budget.limit-others, p.Budget.Reserve())
}

// Take counts another connection, or reports false if the port has all that it is allowed.
func (p *Port) Take() bool {
	p.Budget.mu.Lock()
	defer p.Budget.mu.Unlock()
	if p.open >= p.allowed() {
		return false
	}
	p.open++
	p.Budget.open++
	return true
}

// Add changes the number of connections by n, regardless of the limit.
func (p *Port) Add(n int) {
	p.Budget.mu.Lock()
	defer p.Budget.mu.Unlock()
	p.open += n
	p.Budget.open += n
}
