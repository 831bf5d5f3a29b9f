package load

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/raced"
)

const (
	shortTimeout = 400 * time.Millisecond
	largeWrite   = 50 * Write
)

// try executes one command of a connection with memcached's timeout, and reports whether it was admitted.
func try(t *testing.T, c *Client, at *bottleneck, cost Cost) bool {
	ticket, err := c.Await(t.Context(), cost, largeWrite, ForCommand(time.Now(), 500*time.Millisecond, shortTimeout))
	if err != nil {
		return false
	}
	at.execute(int(ticket.Room()))
	ticket.Release()
	return true
}

// contend runs so many connections that a round of large writes takes several timeouts. Each calls step repeatedly.
func contend(step func(conn int, c *Client, at *bottleneck)) {
	var a Admission
	var all sync.WaitGroup
	at, began := &bottleneck{perCommand: 25 * time.Microsecond}, time.Now()
	for conn := range 400 {
		all.Go(func() {
			c := a.NewClient(Tolerance(shortTimeout))
			for time.Since(began) < measured {
				step(conn, &c, at)
			}
		})
	}
	all.Wait()
}

func TestSmallCommandSharesTheTurnOfALargeOne(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		var large, both atomic.Int64
		contend(func(_ int, c *Client, at *bottleneck) {
			if !try(t, c, at, largeWrite) {
				return
			}
			large.Add(1)
			if try(t, c, at, Write) {
				both.Add(1)
			}
		})
		if large.Load() < 1000 || both.Load() < large.Load()*9/10 {
			t.Errorf("of %d large writes, %d were followed by their small one", large.Load(), both.Load())
		}
	})
}

func TestOnlyOneCommandSharesATurn(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		var work [2]atomic.Int64
		began := time.Now()
		contend(func(conn int, c *Client, at *bottleneck) {
			if !try(t, c, at, largeWrite) {
				return
			}
			work[conn%2].Add(int64(largeWrite))
			for conn%2 == 1 && time.Since(began) < measured && try(t, c, at, maxHandicap) {
				work[1].Add(int64(maxHandicap))
			}
		})
		if plain, mixed := work[0].Load(), work[1].Load(); plain == 0 || mixed > plain*3/2 {
			t.Errorf("clients with small commands have done work of %d, and the others %d", mixed, plain)
		}
	})
}

func TestFollowUpIsSmallAndCharged(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		var a Admission
		c, other := a.NewClient(redisTolerance), a.NewClient(redisTolerance)
		var tickets []Ticket
		wait := func(least, most Cost) (room Cost) {
			for ticket, ok := other.TryAcquire(maxResting); ok; ticket, ok = other.TryAcquire(maxResting) {
				tickets = append(tickets, ticket)
			}
			_, w := c.enqueue(least, most)
			if w == nil {
				t.Fatal("the request has passed the queue")
			}
			for i := range tickets {
				tickets[i].Cancel()
			}
			ticket := <-w.admitted
			defer ticket.Cancel()
			return ticket.Room()
		}
		large := wait(maxCost, maxCost)
		small, next := wait(2*Write, largeWrite), wait(2*Write, largeWrite)
		if small != maxHandicap || next != largeWrite || c.served != int64(large+small+next) {
			t.Errorf("turns of %d, %d and %d have counted as %d", large, small, next, c.served)
		}
	})
}
