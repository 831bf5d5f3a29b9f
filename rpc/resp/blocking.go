package resp

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/contract/recycle"
	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/internal/redis/program"
	"github.com/chordkv/chord/internal/redis/quota"
	"github.com/chordkv/chord/rpc/door"
)

// A blocking command waits on the server that has received it, and only its attempts run at the key's owner. A command
// that waited at the owner could take an element for a client that has left, and would have to survive failovers.

// blockedCommand is a blocking command in progress.
type blockedCommand struct {
	*redis.Blocking
	cmd     *command
	client  context.Context   // ends when the client disconnects or the server stops
	stream  *redis.StreamRead // set for XREAD and XREADGROUP
	args    [][]byte
	prefix  string
	resp3   bool
	began   time.Time
	arrived moment              // before the first attempt
	busy    time.Duration       // spent on attempts, as opposed to waiting
	acks    contract.FewestAcks // of its attempts, which another session may make

	together bool       // it has several keys, and one program can use them all
	claimed  bool       // its first attempt has made a claim on each key that had no waiting clients
	overdue  bool       // it has timed out, and makes its last attempt
	servedBy *waitQueue // whose round has ended its wait
	deferred *pipeline  // holds the first attempt, if an event loop has sent it and attempt has not completed it
	memory   argStore   // of args
}

// blockedCommands holds commands that have ended with their deferred attempt, so that no wait queue has known them.
var blockedCommands recycle.Values[blockedCommand]

func (c *blockedCommand) recycle() {
	c.memory.reset()
	*c = blockedCommand{memory: c.memory}
	blockedCommands.Put(c)
}

// wait ends the run with a blocking command, which runs after the replies to earlier commands have been sent.
func (s *session) wait(ctx context.Context, cmd *command, args [][]byte) {
	c := blockedCommands.Get()
	args = c.memory.copy(args)
	b, err := cmd.ParseBlocking(args[cmd.Keys.First:])
	if err == nil {
		err = s.checkBlocking(b, true)
	}
	if err != nil {
		s.pipeline.addError(err)
		return
	}
	if b.NoWait && len(b.Keys) == 1 {
		s.pipeline.add(s, cmd, args)
		return
	}
	c.Blocking, c.cmd, c.args, c.prefix, c.resp3, c.began = b, cmd, args, s.prefix(), s.RESP3, time.Now()
	c.together = len(b.Keys) > 1 && s.checkAtomic(ctx, b.Keys) == nil
	s.pipeline.blocked = c
}

// schedule makes the session call await, and reply with its result. An empty reply stands for a timeout.
func (s *session) schedule(cmd *command, c *blockedCommand, await func() ([]byte, error)) {
	c.cmd = cmd
	s.waits = func(ctx context.Context) []byte {
		c.client = ctx
		if c.deferred == nil {
			c.arrived = s.door.waitQueues.now()
		}
		reply, err := await()
		if errors.Is(err, context.Canceled) && ctx.Err() != nil {
			s.finish(cmd, c.args, c.busy, 0, nil)
			s.endReply(0)
			return nil
		}
		s.awaitInvalidations()
		s.replyToBlocked(c, reply, err)
		reply = s.Out
		s.Reply = s.newReply()
		return reply
	}
}

// replyToBlocked writes the outcome of a blocking command to the empty output buffer.
func (s *session) replyToBlocked(c *blockedCommand, reply []byte, err error) {
	switch {
	case err != nil:
		s.Fail(failureOf(err))
	case len(reply) > 0:
		s.Append(reply)
	default:
		s.NullArray()
	}
	if c.cmd.countsAsWrite() {
		var name [128]byte           // saves an allocation for most keys
		for _, key := range c.Keys { // a destination has the hash tag of its source
			s.noteWrite(int(c.acks), append(append(name[:0], c.prefix...), key...))
		}
	}
	s.finish(c.cmd, c.args, c.busy, door.FailureOf(err), s.Out)
	s.endReply(0)
}

// checkBlocking checks the keys of a blocking command. It also checks the client's permissions, because the attempts of
// several clients share a program.
func (s *session) checkBlocking(b *redis.Blocking, writes bool) error {
	keys := b.Keys
	if b.Move != nil {
		if keys = append(slices.Clip(keys), b.Destination); !s.oneTag(keys) {
			return redis.ErrCrossSlot
		}
	}
	for _, key := range keys {
		if err := s.checkKey(key); err != nil {
			return err
		}
		if rights := s.visitor.Rights(); rights != nil {
			allow := rights.AllowRead
			if writes {
				allow = rights.AllowWrite
			}
			if err := allow(append([]byte(s.prefix()), key...)); err != nil {
				return failureOf(err)
			}
		}
	}
	return nil
}

// await tries each key in order. If all are empty, the client joins their wait queues. await returns an empty reply if
// the timeout expires, and context.Canceled if the client disconnects or the server stops.
func (s *session) await(c *blockedCommand) ([]byte, error) {
	names := make([]string, len(c.Keys))
	for i, key := range c.Keys {
		names[i] = c.prefix + string(key)
	}
	if c.wide() {
		return s.awaitWide(c, names)
	}
	reply, err := s.tryKeys(c, names)
	if err != nil || len(reply) > 0 {
		return reply, err
	}
	return s.block(c, names)
}

// tryKeys tries each key in order, for a client that is in no wait queue. The reply is empty if it has found nothing.
func (s *session) tryKeys(c *blockedCommand, names []string) ([]byte, error) {
	var missing map[string]bool
	for next := 0; next < len(names); {
		i := next
		next++
		if i == fewKeys && !c.together { // one round trip for the rest, instead of one for each
			missing, _ = s.door.waitQueues.findMissing(names[i:], skipTimeout) // the attempts report any error
		}
		if missing[names[i]] {
			continue
		}
		step, needed := s.firstStep(c, i, names[i])
		if !needed && c.deferred == nil {
			continue
		}
		// Keys with one owner can share a step. It sees them at one moment, and takes one round trip.
		for ; c.together && next < len(names); next++ {
			other, _ := s.firstStep(c, next, names[next])
			if (other.Ticket == nil) != (step.Ticket == nil) {
				break
			}
			step.Keys = append(step.Keys, other.Keys...)
		}
		replies, err := s.attempt(names[i], []*blockedCommand{c}, []program.Step{step})
		if err != nil {
			return nil, err
		} else if len(replies[0]) > 0 {
			return replies[0], nil
		}
	}
	return nil, nil
}

// firstStep returns the step that tries key i, which has the given name in the ring, before the client waits. No step
// is needed if earlier clients are about to take the key's elements.
func (s *session) firstStep(c *blockedCommand, i int, name string) (step program.Step, needed bool) {
	queues := &s.door.waitQueues
	if c.overdue { // it has waited its turn
		return c.step(program.Attempt, c.Keys[i], ticket{server: queues.server, insists: true, awaited: noKey}), true
	}
	insists := i < len(c.Keys)-1 || c.Timeout > 0 && c.Timeout < shortTimeout // it would move on, or time out
	step = c.step(program.Attempt, c.Keys[i], ticket{server: queues.server, insists: insists})
	busy, rightType := queues.busy(name, c.Form)
	switch {
	case !busy || c.NoWait:
	case len(c.Keys) > 1: // it must not skip a key with elements to spare; without a ticket, it yields to all claims
		step.Ticket = nil
	default: // earlier clients go first
		step.Kind, step.Ticket = program.Check, nil
		return step, !rightType
	}
	return step, true
}

// block waits in the queues of the keys, which the client believes to be empty. Its results are those of await.
func (s *session) block(c *blockedCommand, names []string) ([]byte, error) {
	queues := &s.door.waitQueues
	if !c.NoWait {
		s.watchClient()
	}
	if c.NoWait || c.client.Err() != nil {
		return nil, c.client.Err()
	}
	var late <-chan time.Time
	if c.Timeout > 0 {
		late = time.After(c.Timeout - time.Since(c.began))
	}
	s.client.set(func(d *details) { d.blocked = true })
	defer s.client.set(func(d *details) { d.blocked = false })
	w := queues.join(c, names)
	defer queues.leave(w)
	for {
		r, finished := queues.next(w)
		if finished {
			return w.reply, w.err
		}
		if r != nil {
			s.lead(r)
		}
		s.releaseMemory()
		select {
		case <-c.client.Done():
			queues.withdraw(w, context.Canceled)
		case <-late:
			queues.withdraw(w, nil)
		case <-w.wake:
		}
	}
}

// watchClient tells the connection that its command is blocked. From then on, a client that closes its sending side
// counts as disconnected.
func (s *session) watchClient() {
	if conn, ok := s.client.conn.(interface{ WatchClient() }); ok { // as all connections of a door.Server are
		conn.WatchClient()
	}
}

// step returns the step that tries one key for the command. It adds the command's times to the ticket.
func (c *blockedCommand) step(kind program.Kind, key []byte, t ticket) program.Step {
	step := program.Step{Kind: kind, RESP3: c.resp3, Prefix: c.prefix, Keys: [][]byte{key}, Args: c.stepArgs()}
	if !c.NoWait {
		t.waited, t.timeout = time.Since(c.began), c.Timeout
		t.standing = c.wide()
		if t.standing && c.Timeout > 0 {
			t.timeout += t.waited
		}
		step.Ticket = t.encode()
	}
	return step
}

const (
	// popTimeout is how long a blocking pop waits for the outcome of an attempt. It is much longer than the timeout of
	// other commands, because the client is prepared to wait and giving up could lose the element.
	popTimeout = 30 * time.Second
	// popTimeoutSlack is how much earlier an attempt may time out, so that attempts share their timers.
	popTimeoutSlack = 100 * time.Millisecond
	// announceTimeout limits an announcement, which is only a hint to the owner.
	announceTimeout = 100 * time.Millisecond
)

// attempt runs one step for each command on a key, and returns their replies. If a client disconnects meanwhile, the
// program is sent again without that client's pop.
//
// A popped element is neither lost nor delivered twice. If the owner dies before it responds, the program is retried
// with the same request ID until the next owner returns its reply. Neither the client's timeout nor a shutdown
// interrupts that. As in Redis, an element is lost only if this server or the connection fails while the pop or its
// reply is in flight.
//
// The client gets UNKNOWN in two cases: no owner responds within popTimeout, or no replica remembers whether the
// program was applied.
func (s *session) attempt(key string, commands []*blockedCommand, steps []program.Step) ([][]byte, error) {
	var sent *pipeline
	if len(commands) == 1 && commands[0].deferred != nil {
		sent, commands[0].deferred = commands[0].deferred, nil
		steps = sent.firstGroup.program.Steps
	} else if !slices.ContainsFunc(commands, func(c *blockedCommand) bool { return c.client.Err() == nil }) {
		return nil, context.Canceled
	}
	g := &group{keys: [][]byte{[]byte(key)}, program: program.Program{Steps: steps}, unanswered: sent != nil}
	for i, c := range commands {
		g.mayWrite = g.mayWrite || steps[i].Kind != program.Check && (c.stream == nil || c.stream.Grouped)
		for _, other := range steps[i].Keys {
			if string(other) != key[len(c.prefix):] {
				g.keys = append(g.keys, append([]byte(c.prefix), other...))
			}
		}
		if c.Move != nil && g.mayWrite {
			g.keys = append(g.keys, append([]byte(c.prefix), c.Destination...))
		}
	}
	began := time.Now()
	ctx := door.Own(s.door.waitQueues.popTimeouts.After(began))
	if memory := quota.From(commands[0].client); memory != nil {
		ctx = memory.Account().Attach(ctx)
	}
	ctx, settle := quota.Detach(ctx) // a client that stays blocked must not keep the memory that was reserved for a reply
	defer settle()
	x := s.newDispatch(ctx, s.door.atOwner())
	x.rights = nil // see checkBlocking
	if g.mayWrite {
		x.ctx = door.WithRevisions(ctx, s.withoutDisconnected(g, commands))
	}
	if sent == nil {
		x.run(g)
	} else {
		x.resume(g, &sent.deferred.answers[0])
		sent.reset()
		pipelines.Put(sent)
	}
	for i, c := range commands {
		if i == 0 || c != commands[i-1] { // a command may have several steps
			c.busy += time.Since(began)
		}
		if g.err == nil && g.result.Modified {
			c.acks.Add(g.acks)
		}
		if c.Move != nil && g.err == nil && len(g.result.Replies[i]) > 0 {
			s.door.waitQueues.noteMove(c)
		}
	}
	return g.result.Replies, g.err
}

// withoutDisconnected revises a program of attempts, so that it pops nothing for clients that have disconnected.
func (s *session) withoutDisconnected(g *group, commands []*blockedCommand) door.Revise {
	return func(interrupt func()) (revised []byte, stop func()) {
		// During a failover, a retry could take an element that was pushed after the client had left.
		if g.unanswered && !g.local {
			s.watchClient()
		}
		g.unanswered = true
		var stops []func() bool
		for i, c := range commands {
			if c.client.Err() == nil {
				stops = append(stops, context.AfterFunc(c.client, interrupt))
			} else {
				g.program.Steps[i].Kind, g.program.Steps[i].Ticket = program.Check, nil
			}
		}
		if len(stops) < len(commands) {
			revised = g.program.Encode()
		}
		return revised, func() {
			for _, stop := range stops {
				stop()
			}
		}
	}
}
