package resp

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
)

// The workers of a job framework repeat a pop on all their queues every few seconds. If each of these wide pops read its
// keys, idle workers would saturate the owner. They share that work instead:
//
//   - If the watches show that each key is empty or has waiting clients, a pop joins the queues without an attempt.
//   - A watch can lag, so such a pop times out only if each key was read as missing after the pop had arrived. One read
//     serves all clients that were waiting when it began.
//   - One claim at the owner stands for all those clients; see ticket.standing.

const (
	// fewKeys is the number of keys up to which a pop tries them all itself.
	fewKeys = 4
	// maxTrying is how many wide pops may read their keys at once although other clients wait for those keys.
	maxTrying = 8
	// skipTimeout limits a read that only lets a pop skip missing keys. An unavailable key must not hold up the others.
	skipTimeout = time.Second
	// noKey is a ticket.awaited with which an attempt ignores all claims. No client can name that key.
	noKey = door.Reserved
)

// wide reports whether the command is a pop that may wait for many keys.
func (c *blockedCommand) wide() bool { return len(c.Keys) > fewKeys && c.stream == nil && !c.NoWait }

// endOfTime is the deadline of a command without a timeout.
var endOfTime = time.Unix(1<<40, 0)

// deadlineFrom returns when the command would time out, had it begun at the given time.
func (c *blockedCommand) deadlineFrom(began time.Time) time.Time {
	if c.Timeout == 0 {
		return endOfTime
	}
	return began.Add(c.Timeout)
}

// stepArgs returns the arguments for a step. A step has its own list of keys, so one key is enough in the arguments.
// Otherwise the steps for n keys would carry n² keys.
func (c *blockedCommand) stepArgs() [][]byte {
	if len(c.Keys) <= fewKeys {
		return c.args
	}
	first := 1
	if counted := strings.HasSuffix(c.cmd.Name, "mpop"); counted && c.NoWait {
		first = 2
	} else if counted {
		first = 3 // after the timeout and the number of keys
	}
	args := slices.Concat(c.args[:first+1], c.args[first+len(c.Keys):])
	if first > 1 {
		args[first-1] = []byte("1")
	}
	return args
}

// awaitWide is await for a wide pop.
func (s *session) awaitWide(c *blockedCommand, names []string) ([]byte, error) {
	l := &s.door.waitQueues
	quiet := l.quietQueues(c, names)
	if quiet == nil {
		reply, err := s.tryWide(c, names)
		if err != nil || len(reply) > 0 {
			return reply, err
		}
	}
	reply, err := s.block(c, names)
	if err != nil || len(reply) > 0 || quiet == nil {
		return reply, err
	}
	empty, err := l.confirmEmpty(c, quiet)
	if err != nil || empty {
		return nil, err
	}
	l.serveWaiting(c, quiet)
	c.overdue = true
	return s.tryKeys(c, names)
}

// tryWide makes the first attempts of a wide pop. Only now does the pop yield to blocked clients, because it cannot
// overtake them by joining their queues.
func (s *session) tryWide(c *blockedCommand, names []string) ([]byte, error) {
	l := &s.door.waitQueues
	l.trying.Add(1)
	defer l.trying.Add(-1)
	_, ahead := l.affecting(c.cmd, c.prefix, c.Keys)
	l.serveFirst(c.client, ahead)
	c.claimed = c.together
	return s.tryKeys(c, names)
}

// countFound returns how many of the queues' keys exist, according to their watches.
func countFound(queues []*waitQueue) (n int) {
	for _, q := range queues {
		if q.found {
			n++
		}
	}
	return n
}

// quietQueues returns the queues of a pop that needs no first attempt, or else nil.
func (l *waitQueues) quietQueues(c *blockedCommand, names []string) []*waitQueue {
	if c.Timeout == 0 {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	queues, shared := make([]*waitQueue, len(names)), 0
	for i, name := range names {
		q := l.byKey[queueName{key: name}]
		if q == nil {
			return nil
		}
		if q.found && (q.form != c.Form || q.first() == nil) {
			return nil
		}
		if len(q.clients) > 0 {
			shared++
		}
		queues[i] = q
	}
	if c.together && shared <= fewKeys { // for a lone worker, one attempt is cheaper than a claim and a read
		return nil
	}
	// Keys with different owners are served to one waiting client at a time, which is too slow for a backlog.
	if !c.together && l.trying.Load() < maxTrying {
		if countFound(queues) > fewKeys || slices.ContainsFunc(queues, func(q *waitQueue) bool { return q.backlog }) {
			return nil
		}
	}
	return queues
}

// survey is a read of the keys of several queues.
type survey struct {
	began moment
	done  chan struct{}
	err   error // valid when done is closed
}

// confirmEmpty reports whether the key of each queue has been missing at some time since the command arrived.
func (l *waitQueues) confirmEmpty(c *blockedCommand, queues []*waitQueue) (bool, error) {
	own, unread, surveys := l.beginSurvey(c.arrived, queues)
	if len(unread) > 0 {
		go l.runSurvey(own, unread) // other clients need it even if this one disconnects
		surveys = append(surveys, own)
	}
	var err error
	for _, s := range surveys {
		select {
		case <-s.done:
			err = cmp.Or(err, s.err)
		case <-c.client.Done():
			return false, context.Canceled
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if slices.ContainsFunc(queues, func(q *waitQueue) bool { return q.missing <= c.arrived }) {
		return false, err
	}
	return true, nil
}

// serveWaiting lets older clients go first on the keys that confirmEmpty has found.
func (l *waitQueues) serveWaiting(c *blockedCommand, queues []*waitQueue) {
	until := time.Now().Add(maxYield)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.clock++
	now := l.clock
	for _, q := range queues {
		if first := q.first(); q.missing <= c.arrived && first != nil && first.command.began.Before(c.began) {
			l.awaitAttempts(q, now, nil, until)
		}
	}
}

// beginSurvey finds the queues whose keys have not been read as missing after a moment. It returns the surveys that are
// reading some of them, and a new one for the rest, which the caller must run.
func (l *waitQueues) beginSurvey(after moment, queues []*waitQueue) (own *survey, unread []*waitQueue, others []*survey) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.clock++
	own = &survey{began: l.clock, done: make(chan struct{})}
	for _, q := range queues {
		switch {
		case q.missing > after:
		case q.survey == nil || q.survey.began <= after:
			q.survey, unread = own, append(unread, q)
		case !slices.Contains(others, q.survey):
			others = append(others, q.survey)
		}
	}
	return own, unread, others
}

func (l *waitQueues) runSurvey(s *survey, queues []*waitQueue) {
	defer close(s.done)
	names := make([]string, len(queues))
	for i, q := range queues {
		names[i] = q.key
	}
	missing, err := l.findMissing(names, popTimeout)
	s.err = err
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, q := range queues {
		if missing[q.key] {
			q.missing = max(q.missing, s.began)
		}
		if q.survey == s {
			q.survey = nil
		}
	}
}

// findMissing reads keys in one batch, and returns those that certainly do not exist, even with an error.
func (l *waitQueues) findMissing(names []string, timeout time.Duration) (missing map[string]bool, err error) {
	ctx, cancel := context.WithTimeout(door.Own(context.Background()), timeout) // see checkBlocking
	defer cancel()
	ops := make([]node.Op, len(names))
	for i, name := range names {
		ops[i] = node.Op{Kind: node.OpGet, Key: []byte(name), Bare: true}
	}
	missing = make(map[string]bool, len(names))
	for i, a := range l.keys.DoAll(ctx, ops) {
		missing[names[i]] = a.Err == nil && !a.Result.Found
		err = cmp.Or(err, a.Err)
	}
	return missing, err
}

// costlyPreferences returns the keys that a round's leader prefers to that of the round, and that would each take a
// round trip: either for the leader's own attempt, or for that of an older client.
func (l *waitQueues) costlyPreferences(r *round) (names []string) {
	leader := r.waiters[0]
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, q := range leader.queues {
		if q == r.queue {
			break
		}
		if !leader.command.together || q.first() != leader {
			names = append(names, q.key)
		}
	}
	return names
}
