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
)

// allowStreams implements [redis.Backing.AllowStreams].
func (d *Door) allowStreams() error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	return d.checkUpgraded(ctx, "streams")
}

// readStreams schedules an XREAD or XREADGROUP that may block, or that changes streams with different owners. It
// reports false for any other, which runs in the pipeline.
func (s *session) readStreams(ctx context.Context, cmd *command, args [][]byte) bool {
	r, err := cmd.ParseStreamRead(args)
	if err != nil || !r.Block && !r.Grouped {
		return false
	}
	together := s.checkAtomic(ctx, r.Keys) == nil
	if together && !r.Block {
		return false
	}
	args = copied(args)
	r, _ = cmd.ParseStreamRead(slices.Clone(args)) // firstRead replaces "$"
	b := &redis.Blocking{Keys: r.Keys, Form: node.Stream, Timeout: r.Timeout, NoWait: !r.Block}
	if err := s.checkBlocking(b, r.Grouped); err != nil {
		s.pipeline.addError(err)
		return true
	}
	c := &blockedCommand{Blocking: b, stream: r, args: args, prefix: s.prefix(), resp3: s.RESP3, began: time.Now()}
	s.schedule(cmd, c, func() ([]byte, error) { return s.awaitStreams(c, together) })
	return true
}

// awaitStreams is await for a read of streams. together says that one program can use all of its keys.
func (s *session) awaitStreams(c *blockedCommand, together bool) ([]byte, error) {
	r, names := c.stream, make([]string, len(c.Keys))
	for i, key := range c.Keys {
		names[i] = c.prefix + string(key)
	}
	probes := s.probeStreams(c, names, together)
	// An error in a later stream must not follow a delivery from an earlier one, which the client would never see.
	for i := 0; i < len(names) && r.Grouped && !together; i++ {
		if probes[i].valid {
			continue
		}
		replies, err := s.attempt(names[i], []*blockedCommand{c}, []program.Step{c.streamStep(program.Check, i, i+1)})
		if err != nil {
			return nil, err
		} else if isErrorReply(replies[0]) {
			return replies[0], nil
		}
	}
	width := 1
	if together {
		width = len(names)
	}
	var found [][]byte
	for from := 0; from < len(names); from += width {
		if p := probes[from]; p.drained && !r.Grouped { // a group must record the consumer's attempt
			r.IDs[from] = p.after
			continue
		}
		reply, err := s.firstRead(c, names[from], from, from+width)
		switch failed := err != nil || isErrorReply(reply); {
		case failed && (len(found) == 0 || !r.Grouped), errors.Is(err, node.ErrUnknown): // see addOtherStreams
			return reply, err
		case !failed && hasEntries(reply):
			found = append(found, reply)
		}
	}
	if len(found) > 0 {
		return mergeStreams(found, c.resp3), nil
	}
	reply, err := s.block(c, names)
	if err != nil || len(names) == 1 || !hasEntries(reply) {
		return reply, err
	}
	return s.addOtherStreams(c, names, width, reply)
}

// addOtherStreams completes the reply of the stream that has woken a client with the new entries of its other streams.
// One program can read width streams. A stream that cannot be read is left out, because the reply must not be lost.
// An unknown outcome is an error, however: the consumer must learn that it may have pending entries.
func (s *session) addOtherStreams(c *blockedCommand, names []string, width int, reply []byte) ([]byte, error) {
	woken := c.index(c.servedBy)
	replies := make([][]byte, len(names))
	probes := s.probeStreams(c, names, width > 1)
	for from := 0; from < len(names); from += width {
		if probes[from].drained {
			continue
		}
		var steps []program.Step
		var places []int
		for i := from; i < from+width; i++ {
			if i != woken {
				steps, places = append(steps, c.streamStep(program.Attempt, i, i+1)), append(places, i)
			}
		}
		got, err := s.attempt(names[from], slices.Repeat([]*blockedCommand{c}, len(steps)), steps)
		if errors.Is(err, node.ErrUnknown) {
			return nil, err
		}
		for n := range got {
			replies[places[n]] = got[n]
		}
	}
	replies[woken] = reply
	return mergeStreams(slices.DeleteFunc(replies, func(reply []byte) bool { return !hasEntries(reply) }), c.resp3), nil
}

// firstRead reads the streams with indexes in [from, to), and replaces each "$" with the stream's last ID. One program
// does both, so the client waits for all entries that are added to any of these streams after one moment.
func (s *session) firstRead(c *blockedCommand, key string, from, to int) (reply []byte, err error) {
	steps := []program.Step{c.streamStep(program.Command, from, to)}
	var newest []int
	for i := from; i < to && !c.stream.Grouped; i++ {
		if string(c.stream.IDs[i]) == "$" {
			steps, newest = append(steps, c.streamStep(program.Check, i, i+1)), append(newest, i)
		}
	}
	replies, err := s.attempt(key, slices.Repeat([]*blockedCommand{c}, len(steps)), steps)
	if err != nil {
		return nil, err
	}
	if i := slices.IndexFunc(replies, isErrorReply); i >= 0 {
		return replies[i], nil
	}
	for n, i := range newest {
		c.stream.IDs[i] = bytes.TrimSpace(replies[1+n][1:])
	}
	return replies[0], nil
}

func isErrorReply(reply []byte) bool { return len(reply) > 0 && reply[0] == '-' }

// streamStep returns a step for the streams with indexes in [from, to).
func (c *blockedCommand) streamStep(kind program.Kind, from, to int) program.Step {
	return program.Step{Kind: kind, RESP3: c.resp3, Prefix: c.prefix, Keys: c.Keys[from:to], Args: c.stream.Args(from, to)}
}

// hasEntries reports whether a successful reply lists any stream. It is neither null nor the reply to a check, which
// replaces the read of a client that has disconnected.
func hasEntries(reply []byte) bool {
	return len(reply) > 1 && (reply[0] == '*' || reply[0] == '%') && reply[1] != '-'
}

// mergeStreams combines replies. If there are several, each must list one stream.
func mergeStreams(replies [][]byte, resp3 bool) []byte {
	if len(replies) == 1 {
		return replies[0]
	}
	w := redis.Reply{RESP3: resp3}
	w.Streams(len(replies))
	for _, reply := range replies {
		_, stream, _ := bytes.Cut(reply, []byte("\n"))
		w.Append(stream)
	}
	return w.Out
}

// leadStreams makes the attempts of a round whose clients read a stream, and sets the replies of those that it serves.
func (s *session) leadStreams(r *round, replies [][]byte) error {
	commands, steps := make([]*blockedCommand, len(r.waiters)), make([]program.Step, len(r.waiters))
	for i, w := range r.waiters {
		at := w.command.index(r.queue)
		commands[i], steps[i] = w.command, w.command.streamStep(program.Attempt, at, at+1)
	}
	got, err := s.attempt(r.queue.key, commands, steps)
	for i, reply := range got {
		if !bytes.HasPrefix(reply, []byte("+")) { // see hasEntries
			replies[i] = reply
		}
		if read := commands[i].stream; err == nil && len(reply) == 0 && read.Grouped {
			delete(r.spared, string(read.Group))
		}
	}
	return err
}

// The clients of a stream wait for different things: an ID, or an entry for their group. One that finds nothing says
// nothing about the next, so a queue tries each of its clients once after every change of the key.
//
// Consumers of one group are the exception: if one finds nothing, so would the others. Each poll of a consumer can
// change the key, so n idle consumers would otherwise cause n² attempts.

// fewConsumers is how many consumers of each group a round tries, unless the previous round has left entries.
const fewConsumers = 4

// retryAll makes all clients of a stream's queue untried. If they do not fit in one round, those that are already
// untried stay in front, so that frequent changes cannot starve them.
func (q *waitQueue) retryAll() {
	if len(q.clients) <= maxRound {
		q.untried = append(q.untried[:0], q.clients...)
	} else {
		q.retry(q.clients)
	}
}

// retry appends clients to the untried ones, unless they are finished or already there.
func (q *waitQueue) retry(clients []*waiter) {
	listed := make(map[*waiter]bool, len(q.untried))
	for _, w := range q.untried {
		listed[w] = true
	}
	for _, w := range clients {
		if !listed[w] && !w.finished {
			q.untried = append(q.untried, w)
		}
	}
}

// takeUntried moves the clients of the next round from the untried ones to r.waiters and r.spared.
func (q *waitQueue) takeUntried(r *round) {
	taken, consumers := 0, make(map[string]int)
	for _, w := range q.untried {
		read := w.command.stream
		if group := read.Group; read.Grouped && !q.backlog && consumers[string(group)] >= fewConsumers {
			if r.spared == nil {
				r.spared = make(map[string][]*waiter)
			}
			r.spared[string(group)] = append(r.spared[string(group)], w)
			taken++
			continue
		}
		if w.inRound || len(r.waiters) == q.size {
			break
		}
		if read.Grouped {
			consumers[string(read.Group)]++
		}
		w.inRound, r.waiters = true, append(r.waiters, w)
		taken++
	}
	q.untried = slices.Delete(q.untried, 0, taken)
}

// retrySpared puts the consumers of the groups that may have more entries back in front of the untried clients.
func (q *waitQueue) retrySpared(r *round) {
	later := q.untried
	q.untried = nil
	for _, consumers := range r.spared {
		q.retry(consumers)
	}
	q.retry(later)
}
