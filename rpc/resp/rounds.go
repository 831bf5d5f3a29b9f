package resp

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/internal/redis/program"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
)

// round is one attempt for each of the first clients of a queue.
type round struct {
	queue   *waitQueue
	waiters []*waiter
	// announces is set if the key does not exist. The round then only tells the owner how long the first client has
	// waited, because the owner could otherwise give every element to a nearer server before this one sees it.
	announces bool
	// announced holds the queues of such a round: its own, and all others in which its client has an announcement due.
	announced []*waitQueue
	// spared holds, by group, the consumers of a stream that make no attempt; see fewConsumers. The leader deletes each
	// group that it finds without new entries.
	spared map[string][]*waiter
	// covers is the moment up to which the round sees all writes. It is 0 if clients of a stream remain untried.
	covers moment
}

// next reports whether the client is finished. Otherwise it returns a round that the client must lead, or nil.
func (l *waitQueues) next(w *waiter) (r *round, finished bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if w.finished || w.inRound {
		return nil, w.finished
	}
	for _, q := range w.queues { // in the client's order of preference, but announcements last
		if q.due && !q.running && q.first() == w && (r == nil || r.announces && !q.onlyAnnounces()) {
			r = &round{queue: q, announces: q.onlyAnnounces()}
		}
	}
	if r == nil {
		return nil, false
	}
	q := r.queue
	if r.announces {
		r.announced = w.takeAnnouncements()
	} else {
		q.claimed = time.Time{} // a pop uses up the claim
	}
	q.due, q.changed, q.running = false, false, true
	if q.stream {
		q.takeUntried(r)
		if len(q.untried) == 0 {
			r.covers = q.touched
		}
		return r, false
	}
	r.covers = l.clock
	size := q.size
	if w.command.wide() && !q.backlog { // attempts are expensive, and one more shows whether elements remain
		size = min(size, countFound(w.queues)+1)
	}
	for _, other := range q.clients {
		if other.command.Form != w.command.Form {
			continue
		}
		full := len(r.waiters) == size || len(r.waiters) > 0 && r.announces
		if full || other.inRound || !w.command.sharesRound(other.command, q) {
			break
		}
		other.inRound, r.waiters = true, append(r.waiters, other)
	}
	return r, false
}

// takeAnnouncements returns the queues in which the client must lead an announcement, and counts those as made. The
// client must have no other round due.
func (w *waiter) takeAnnouncements() (queues []*waitQueue) {
	var claimed time.Time
	if w.command.wide() {
		claimed = w.command.deadlineFrom(time.Now())
	}
	for _, q := range w.queues {
		if q.due && !q.running && q.first() == w {
			q.due, q.changed, q.claimed = false, false, claimed
			queues = append(queues, q)
		}
	}
	return queues
}

// onlyAnnounces reports whether the next round has no reason to expect an element.
func (q *waitQueue) onlyAnnounces() bool { return !q.found && !q.stream && !q.urgent() }

// finish hands out the outcome of a round.
func (l *waitQueues) finish(r *round, replies [][]byte, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	q, served := r.queue, 0
	unknown := errors.Is(err, node.ErrUnknown) || errors.Is(err, redis.ErrUnknown)
	for i, w := range r.waiters {
		w.inRound = false
		switch {
		case r.announces:
		case len(replies[i]) > 0:
			w.reply, w.err, w.leaving, w.command.servedBy = replies[i], nil, true, q
			served++
		case unknown, err != nil && len(r.waiters) == 1:
			w.err, w.leaving = err, true
		}
		if w.leaving {
			l.remove(w)
		} else {
			w.signal() // another of its keys may be due
		}
	}
	q.running, q.backlog = false, q.found && served == len(r.waiters)
	if len(r.spared) > 0 {
		q.retrySpared(r)
		q.backlog, r.covers = true, 0
	}
	if !r.announces && (q.stream || served < len(r.waiters)) {
		q.tried = max(q.tried, r.covers)
	}
	q.advance()
	switch {
	case r.announces:
	case q.stream && err == nil:
		q.size, q.due = maxRound, true
	case q.stream:
		q.retry(r.waiters)
		fallthrough
	case err != nil: // the cause may be one of the clients, such as a move to a full store
		q.size, q.due = 1, true
	case served == len(r.waiters):
		q.size = min(max(2*served, minRound), maxRound)
	default: // the remaining clients have found nothing, and the owner knows how long they have waited
		q.size, q.due = min(max(2*served, minRound), maxRound), q.changed
		l.scheduleLater(q)
	}
	if q.due {
		q.schedule()
	}
}

// errRoundPanicked is the outcome of a round whose leader has panicked.
var errRoundPanicked error = redis.ErrUnknown

// lead makes the attempts of a round.
func (s *session) lead(r *round) {
	queues := &s.door.waitQueues
	replies, err := make([][]byte, len(r.waiters)), errRoundPanicked
	defer func() { queues.finish(r, replies, err) }()
	switch {
	case r.queue.stream:
		err = s.leadStreams(r, replies)
	case r.announces:
		s.announce(r)
		err = nil
	default:
		err = s.leadPops(r, replies)
	}
}

// announce tells the owners, in one batch, how long the client of a round has waited. It ignores failures.
func (s *session) announce(r *round) {
	c := r.waiters[0].command
	if !s.door.atOwner() || c.client.Err() != nil {
		return
	}
	var groups []*group
	for _, q := range r.announced {
		name := []byte(q.key)
		if len(groups) == 0 || !c.together {
			groups = append(groups, new(group))
		}
		g := groups[len(groups)-1]
		step := c.step(program.Check, name[len(c.prefix):], ticket{server: s.door.waitQueues.server})
		g.keys, g.program.Steps = append(g.keys, name), append(g.program.Steps, step)
	}
	ctx, cancel := context.WithTimeout(door.Own(context.Background()), announceTimeout)
	defer cancel()
	x := s.newDispatch(ctx, true)
	x.rights = nil // see checkBlocking
	x.runAll(nil, groups)
}

// index returns the position of a queue's key among the keys of the command.
func (c *blockedCommand) index(q *waitQueue) int {
	return slices.IndexFunc(c.Keys, func(key []byte) bool { return string(key) == q.key[len(c.prefix):] })
}

// preferredApart returns the keys that the command prefers to that of a queue, if they need programs of their own.
func (c *blockedCommand) preferredApart(q *waitQueue) [][]byte {
	if c.together || len(c.Keys) <= 1 {
		return nil
	}
	return c.Keys[:c.index(q)]
}

// sharesRound reports whether two commands can be in one round of a queue.
func (c *blockedCommand) sharesRound(other *blockedCommand, q *waitQueue) bool {
	return slices.EqualFunc(c.preferredApart(q), other.preferredApart(q), bytes.Equal)
}

// leadPops sets the reply of each client that gets an element. A client pops from its first key that is not empty, and
// the watch of that key may not have reported yet, so a client also tries the keys that it prefers to the round's.
func (s *session) leadPops(r *round, replies [][]byte) error {
	queues, leader := &s.door.waitQueues, r.waiters[0].command
	var missing map[string]bool
	if leader.wide() {
		if names := queues.costlyPreferences(r); len(names) > 1 {
			missing, _ = queues.findMissing(names, skipTimeout) // the attempts report any error
		}
	}
	queues.serveOlder(r, missing)
	for _, key := range leader.preferredApart(r.queue) {
		if missing[leader.prefix+string(key)] {
			continue
		}
		if err := s.popForUnserved(r, key, replies); err != nil {
			return err
		}
	}
	return s.popForUnserved(r, leader.Keys[leader.index(r.queue)], replies)
}

// popForUnserved tries a key, in one program, for the clients of a round that have no reply yet.
func (s *session) popForUnserved(r *round, key []byte, replies [][]byte) error {
	leader := r.waiters[0].command
	name := leader.prefix + string(key)
	var commands []*blockedCommand
	var steps []program.Step
	var places []int // in replies
	for i, w := range r.waiters {
		if len(replies[i]) > 0 {
			continue
		}
		c, keys := w.command, [][]byte{key}
		if c.together {
			keys = c.Keys[:c.index(r.queue)+1]
		}
		t := ticket{server: s.door.waitQueues.server, insists: len(keys) > 1 || name != r.queue.key}
		if c.wide() {
			t.awaited = r.queue.key
		}
		step := c.step(program.Attempt, key, t)
		step.Keys = keys
		commands, steps, places = append(commands, c), append(steps, step), append(places, i)
	}
	if len(steps) == 0 {
		return nil
	}
	last := commands[len(commands)-1]
	check := last.step(program.Check, key, ticket{})
	check.Ticket = nil
	got, err := s.attempt(name, append(commands, last), append(steps, check))
	if err != nil {
		return err
	}
	// A key that gets another type does not wake its clients.
	staysBlocked := name == r.queue.key && isErrorReply(got[len(steps)])
	for n, i := range places {
		if !staysBlocked || !isErrorReply(got[n]) {
			replies[i] = got[n]
		}
	}
	return nil
}
