package resp

import (
	"bytes"
	"encoding/binary"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// turns runs at the owner of a key, and gives its elements to the servers whose clients have been blocked longest.
// Without it, the owner's own clients or those of the nearest server would get every element of a slow producer.
//
// Each attempt of a blocked client carries a ticket, which says how long the client has waited. If the attempt finds
// nothing, the owner remembers a claim for the client's server. A later attempt gets an element only if there are more
// elements than older claims of other servers. Claims are only hints: losing them, as in a failover, costs no more than
// one element that is served out of order.
type turns struct {
	mu    sync.Mutex
	byKey map[string]*claims

	claimed atomic.Int32 // len(byKey)
}

const (
	// claimGrace is how long elements are kept for a server that does not fetch them. Its clients may have left.
	claimGrace = 50 * time.Millisecond
	// shortTimeout is the timeout below which a client may not outlast claimGrace and the pauses between its rounds.
	shortTimeout = 10 * claimGrace
	// A program that has met a reserved element is sent again after yieldPause, and stops yielding after maxYields.
	yieldPause = 2 * time.Millisecond
	maxYields  = 2 * int(claimGrace/yieldPause)
	// Bounds on the memory of claims.
	maxClaimedKeys  = 4 * maxWaitQueues
	maxClaimsPerKey = 64
)

// claims holds the servers whose clients wait for one key.
type claims struct {
	list []claim
	kept time.Time // since when elements have been kept without being fetched; zero if none are
}

type claim struct {
	server  uint64
	since   time.Time // when the server's first client began to wait
	until   time.Time // when that client's timeout expires; zero if it has none
	renewed time.Time

	insists, standing bool // see ticket
}

// ticket describes a blocked client to the owner. It holds durations, because the servers' clocks may differ.
type ticket struct {
	server          uint64
	waited, timeout time.Duration
	// insists makes the attempt wait for older claims (see reserved) instead of finding the key empty. Those claims may
	// be from clients that have left, and this client would time out or pop from a key that it ranks lower.
	insists bool
	// standing makes a claim stand for the server's later clients too, so that the server need not renew it on each key
	// whenever a client times out. The timeout then covers those clients, and they inherit the age of the claim.
	standing bool
	// awaited is the key, in the ring, for which a wide pop was woken. If it is set, the attempt waits for its turn on
	// that key, and ignores the claims on the others. In a burst, each server would otherwise find some element reserved
	// for another, and would keep repeating its expensive program.
	awaited string
}

// ticketBytes is the size of a ticket without standing and awaited, which earlier releases neither send nor read.
const ticketBytes = 25

func (t ticket) encode() []byte {
	b := binary.BigEndian.AppendUint64(make([]byte, 0, ticketBytes+1+len(t.awaited)), t.server)
	b = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, uint64(t.waited)), uint64(t.timeout))
	b = append(b, 0, 0)
	if t.insists {
		b[24] = 1
	}
	if t.standing {
		b[25] = 1
	}
	return append(b, t.awaited...)
}

// awaitedKey returns the field awaited of an encoded ticket.
func awaitedKey(ticket []byte) []byte { return ticket[min(len(ticket), ticketBytes+1):] }

// claimOf decodes a ticket.
func claimOf(b []byte, now time.Time) (c claim, ok bool) {
	if len(b) < ticketBytes {
		return c, false
	}
	c = claim{server: binary.BigEndian.Uint64(b), since: now.Add(-time.Duration(binary.BigEndian.Uint64(b[8:]))), renewed: now}
	c.insists, c.standing = b[24] != 0, len(b) > ticketBytes && b[25] != 0
	if timeout := time.Duration(binary.BigEndian.Uint64(b[16:])); timeout > 0 {
		c.until = c.since.Add(timeout)
	}
	return c, true
}

// allow implements program.Config.Turn.
func (t *turns) allow(key, ticket []byte, elements int, now time.Time) bool {
	mine, ok := claimOf(ticket, now)
	if !ok {
		return true
	}
	if awaited := awaitedKey(ticket); len(awaited) > 0 {
		mine.insists = !bytes.Equal(key, awaited)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	c := t.byKey[string(key)]
	switch {
	case c == nil && elements > 0:
		return true
	case c == nil:
		c = t.add(string(key))
	}
	allowed := c.allow(mine, elements, now)
	if len(c.list) == 0 {
		t.drop(string(key))
	}
	return allowed
}

// reserved implements program.Config.Reserved. A command without a ticket yields to all claims. A client that insists
// yields to the older claims of other servers. Any other client has a claim of its own, and waits for its turn.
func (t *turns) reserved(key, ticket []byte, now time.Time) bool {
	mine, blocks := claimOf(ticket, now)
	if t.claimed.Load() == 0 || blocks && !mine.insists || len(awaitedKey(ticket)) > 0 {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	c := t.byKey[string(key)]
	if c == nil {
		return false
	}
	abandoned := c.abandoned(now)
	c.list = slices.DeleteFunc(c.list, func(other claim) bool { return c.void(other, now) })
	if len(c.list) == 0 {
		t.drop(string(key))
	}
	since := c.seniority(mine, now)
	reserved := slices.ContainsFunc(c.list, func(other claim) bool {
		return !blocks || other.server != mine.server && other.since.Before(since)
	})
	if reserved && (c.kept.IsZero() || abandoned) {
		c.kept = now
	}
	return reserved
}

// drop forgets the claims of a key. The caller holds the lock.
func (t *turns) drop(key string) {
	delete(t.byKey, key)
	t.claimed.Store(int32(len(t.byKey)))
}

// seniority returns since when a client counts as waiting. Standing claims can be older than any client that still
// waits, so all servers would yield to each other if their clients did not inherit that age.
func (c *claims) seniority(mine claim, now time.Time) time.Time {
	for _, other := range c.list {
		inherits := mine.standing && other.standing && other.server == mine.server && !c.void(other, now)
		if inherits && other.since.Before(mine.since) {
			return other.since
		}
	}
	return mine.since
}

// abandoned reports whether elements have been kept for too long.
func (c *claims) abandoned(now time.Time) bool {
	return !c.kept.IsZero() && now.Sub(c.kept) >= claimGrace
}

// void reports whether the client of a claim has timed out, or has failed to fetch its element.
func (c *claims) void(other claim, now time.Time) bool {
	return !other.until.IsZero() && now.After(other.until) || c.abandoned(now) && !other.renewed.After(c.kept)
}

// add starts the claims of a key. The caller holds the lock.
func (t *turns) add(key string) *claims {
	if t.byKey == nil {
		t.byKey = make(map[string]*claims)
	}
	if len(t.byKey) >= maxClaimedKeys { // clients that leave do not withdraw their claims
		for other := range t.byKey {
			delete(t.byKey, other)
			break
		}
	}
	c := new(claims)
	t.byKey[key] = c
	t.claimed.Store(int32(len(t.byKey)))
	return c
}

// allow reports whether the client may take one of the elements. Otherwise it records the client's claim.
func (c *claims) allow(mine claim, elements int, now time.Time) bool {
	abandoned := c.abandoned(now)
	older, first, since := 0, mine, c.seniority(mine, now)
	c.list = slices.DeleteFunc(c.list, func(other claim) bool {
		switch {
		case other.server == mine.server:
			if other.renewed.Equal(now) && other.since.Before(mine.since) {
				first = other // an earlier client of the same round
			}
			return true
		case c.void(other, now):
			return true
		case other.since.Before(since):
			older++
		}
		return false
	})
	switch {
	case elements > older, elements > 0 && mine.insists:
		c.kept = time.Time{}
		return true
	case elements == 0:
		c.kept = time.Time{}
	case c.kept.IsZero() || abandoned:
		c.kept = now
	}
	if len(c.list) < maxClaimsPerKey {
		c.list = append(c.list, first)
	}
	return false
}

// yield waits before a program that has met a reserved element is sent again.
func (x *dispatch) yield(g *group) {
	g.yields++
	deadline, limited := x.ctx.Deadline()
	if g.yields >= maxYields || limited && time.Until(deadline) < 2*claimGrace {
		g.program.Yields = false
	}
	time.Sleep(yieldPause)
}
