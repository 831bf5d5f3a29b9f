package access

import (
	"fmt"
	"maps"
	"slices"
	"time"
)

// Visit is a connection on which somebody has shown a token.
type Visit struct {
	Token Token
	Addr  string // of the other end
	Since time.Time
	end   func()
}

// maxVisits is how many connections one name may have: those of 256 clients, each of which has two when it is busy.
const maxVisits = 2 * 256

// ErrCrowded says that the client has as many connections to the process as it may. Close some, or use other processes.
var ErrCrowded = fmt.Errorf("more than %d connections", maxVisits)

// Enter notes who is connected, until Leave. end is called, perhaps more than once, when the token does not count any
// more, and has to close the connection. Errors: ErrCrowded.
func (g *Guard) Enter(t Token, addr string, end func()) (*Visit, error) {
	v := &Visit{Token: t, Addr: addr, Since: g.Now(), end: end}
	g.mu.Lock()
	defer g.mu.Unlock()
	id := t.Grant.ID()
	if g.connections[id] >= maxVisits {
		return nil, fmt.Errorf("%s: %w", t.Grant.Who(), ErrCrowded)
	}
	g.connections[id]++
	g.visits[v] = struct{}{}
	return v, nil
}

// Leave ends the note of Enter.
func (g *Guard) Leave(v *Visit) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if _, there := g.visits[v]; !there {
		return
	}
	delete(g.visits, v)
	id := v.Token.Grant.ID()
	if g.connections[id]--; g.connections[id] == 0 {
		delete(g.connections, id)
	}
}

// Visits returns who is connected, those who came first at the front.
func (g *Guard) Visits() []*Visit {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.SortedFunc(maps.Keys(g.visits), func(a, b *Visit) int { return a.Since.Compare(b.Since) })
}

// Sweep turns out whose tokens do not count any more. It is to be called every few seconds, as time ends tokens too.
func (g *Guard) Sweep() {
	for _, v := range g.Visits() {
		if g.Check(&v.Token) != nil {
			v.end()
		}
	}
}
