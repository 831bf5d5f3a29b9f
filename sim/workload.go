package sim

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/chordkv/chord/internal/contract/retry"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/sim/internal/portable"
)

const (
	defaultTimeout    = 10 * time.Second
	defaultValueBytes = 100
	defaultExponent   = 0.99
	// retryPause is between two attempts of an operation.
	retryPause = 200 * time.Millisecond
	// thinkTime separates the operations of one of Workload.Clients, because an operation may take no virtual time.
	thinkTime = 100 * time.Microsecond
	// preloadAttempts is how often the first write of a key is tried at most.
	preloadAttempts = 20
)

// timeout returns how long an operation may take with all its attempts.
func (w *Workload) timeout() time.Duration {
	if w.Timeout > 0 {
		return w.Timeout
	}
	return defaultTimeout
}

// client is one entry of Scenario.Workload at work.
type client struct {
	r      *runner
	w      *Workload
	number int
	until  time.Duration
	when   *Rand // draws when an operation begins and who issues it
	what   *Rand // draws its key
	zipf   []float64
	level  node.Level
	style  node.Style

	arrivals
	effect  *Effect
	waiting []*Operation // in the order of their starts; some have already been counted
}

// startWorkload sets all clients going.
func (r *runner) startWorkload() {
	for i := range r.s.Workload {
		w := &r.s.Workload[i]
		c := &client{
			r: r, w: w, number: i, until: until(w.Until, r.s.Duration),
			when: NewRand(r.s.Seed, "workload times", i), what: NewRand(r.s.Seed, "workload keys", i),
		}
		if w.Level != "" {
			c.level, _ = node.ParseLevel(w.Level) // validated
		}
		if w.Style != "" {
			c.style, _ = node.ParseStyle(w.Style) // validated
		}
		if w.Distribution == Zipf {
			c.zipf = zipfTable(w.Keys, w.Exponent)
		}
		r.clients = append(r.clients, c)
		c.effect = r.newEffect("workload", i, w.Op, "the client had no server in the ring")
		c.preload()
		servers := r.s.servers(w.Class)
		for i := range w.Clients {
			r.w.At(w.From+w.Preload, func() { c.loop(servers.first + i%servers.len()) })
		}
		if w.Clients == 0 {
			c.setRate(w.From+w.Preload, c.currentRate())
			c.after(w.From + w.Preload)
		}
	}
}

// loop issues one operation after the other at a host, as a client with a connection to that server does.
func (c *client) loop(host int) {
	r := c.r
	again := func(pause time.Duration) { r.w.At(r.w.Now()+pause, func() { c.loop(host) }) }
	switch {
	case r.calm || r.w.Now() >= c.until:
	case len(r.serving()) == 0:
		c.effect.due(1)
		c.unserved(false)
		again(retryPause)
	case !slices.Contains(r.serving(), host):
		c.effect.due(1)
		again(retryPause)
	default:
		c.effect.happen()
		c.issue(host, c.drawKey(), false, func(op *Operation) {
			if op.Outcome == Done {
				again(thinkTime)
			} else {
				again(retryPause)
			}
		})
	}
}

// preload writes every key once.
func (c *client) preload() {
	if c.w.Preload == 0 {
		return
	}
	effect := c.r.newEffect("workload", c.number, "preload", "the ring had no member")
	effect.due(c.w.Keys)
	var write func(i int)
	write = func(i int) {
		if i == c.w.Keys {
			return
		}
		c.r.w.At(c.w.From+time.Duration(float64(c.w.Preload)*float64(i)/float64(c.w.Keys)), func() {
			if hosts := c.r.ofClass(c.w.Class, c.r.members); len(hosts) > 0 && !c.r.calm {
				c.issue(hosts[c.when.IntN(len(hosts))], i, true, nil)
				effect.realize()
			} else if !c.r.calm {
				c.unserved(true)
			}
			write(i + 1)
		})
	}
	write(0)
}

// drawKey returns the number of a key, -1 for a random identifier.
func (c *client) drawKey() int {
	switch {
	case c.w.Keys == 0:
		return -1
	case c.zipf != nil:
		i, _ := slices.BinarySearch(c.zipf, c.what.Float64()*c.zipf[len(c.zipf)-1])
		return min(i, len(c.zipf)-1)
	}
	return c.what.IntN(c.w.Keys)
}

// zipfTable returns the sums of 1/(i+1)^exponent over the keys up to each.
func zipfTable(keys int, exponent float64) []float64 {
	if exponent == 0 {
		exponent = defaultExponent
	}
	table := make([]float64, keys)
	sum := 0.0
	for i := range table {
		sum += portable.Pow(float64(i+1), -exponent)
		table[i] = sum
	}
	return table
}

// issue begins an operation at a member. If then is not nil, it is called when the operation has ended.
func (c *client) issue(host, key int, preload bool, then func(*Operation)) {
	r, retries := c.r, c.w.Retries
	if preload {
		retries = preloadAttempts - 1
	}
	op := &Operation{Number: r.ops, Workload: c.number, Kind: c.w.Op, From: host, Level: c.level, TTL: c.w.TTL, Preload: preload, Begin: r.w.Now()}
	r.ops++
	if isCommand(op.Kind) {
		op.Key = []byte(r.commands.object(c.w, key))
		op.ID = r.w.options.Placement.Of(op.Key)
	} else if key >= 0 {
		name := "key-"
		if op.Kind == OpIncr {
			name = "count-"
		}
		op.Key = strconv.AppendInt([]byte(name), int64(key), 10)
		op.ID = r.w.options.Placement.Of(op.Key)
	} else {
		for i := 0; i < len(op.ID); i += 4 {
			binary.BigEndian.PutUint32(op.ID[i:], uint32(c.what.Uint64()))
		}
	}
	if op.puts() {
		op.Value = c.value(op.Number)
	}
	op.reachesCopy = r.reachesCopy(op)
	r.open++
	c.await(op)
	r.inspectBeforeWrite(op)
	if r.observer.Begin != nil {
		r.observer.Begin(op)
	}
	r.ackedWrites.begin(op)
	if r.offline != nil {
		r.offline.began(op)
	}
	if r.checker != nil && !isCommand(op.Kind) {
		r.checker.Begin(op)
	}
	h := r.w.Host(host)
	h.Go(func() { c.perform(h, op, retries, then) })
}

// value returns the value of a put: the number of the operation, which makes it unlike any other, and dots.
func (c *client) value(number int) []byte {
	size := c.w.ValueBytes
	if size == 0 {
		size = defaultValueBytes
	}
	v := strconv.AppendInt(make([]byte, 0, size), int64(number), 10)
	for len(v) < size {
		v = append(v, '.')
	}
	return v
}

// perform makes the attempts of an operation on a task of the process that issues it.
func (c *client) perform(h *Host, op *Operation, retries int, then func(*Operation)) {
	p := h.Process()
	defer func() {
		if op.Outcome == 0 { // the process has ended, and this task with it
			op.Outcome = Aborted
		}
		if c.r.finish(op); then != nil && !c.r.over {
			then(op)
		}
	}()
	ctx, cancel := c.r.w.WithTimeout(context.Background(), c.w.timeout())
	defer cancel()
	if isCommand(op.Kind) {
		do := object.act
		if c.w.ReadOnly {
			do = object.read
		}
		c.r.commands.perform(ctx, op, c.what, do)
		return
	}
	request := c.request(op)
	attempts := retry.Attempts{StayUnknown: true} // as in the Go client
	for {
		outcome := c.attempt(ctx, p, op, &request)
		if outcome == Done || outcome == Wrong {
			op.Outcome = outcome
			return
		}
		err := op.Err
		if outcome == Unknown && !errors.Is(err, node.ErrUnknown) {
			err = fmt.Errorf("%w: %w", node.ErrUnknown, err)
		}
		final := attempts.Fail(&request, err)
		if final || op.Attempts > retries {
			break
		}
		if ended := (hostRuntime{h}).Sleep(ctx, retryPause); ended != nil {
			break
		}
		attempts.Prepare(&request, c.r.w.Now()-op.Begin, func() node.RequestID { return c.requestID(op) })
	}
	op.Outcome = Failed
	if attempts.Unknown() {
		op.Outcome = Unknown
	}
}

// request returns what the first attempt of an operation sends, except for the condition of a cas.
func (c *client) request(op *Operation) node.Op {
	request := node.Op{Kind: node.OpGet, Key: op.Key, Value: op.Value, TTL: op.TTL, Level: op.Level}
	switch op.Kind {
	case OpPut, OpCas:
		request.Kind = node.OpPut
	case OpDelete:
		request.Kind = node.OpDelete
	case OpIncr:
		request.Kind, request.Add = node.OpIncrement, 1
	case OpTouch:
		request.Kind = node.OpTouch
	default:
		return request
	}
	request.Request = c.requestID(op)
	return request
}

// requestID returns a request ID that depends on the operation and on the number of its attempts so far.
func (c *client) requestID(op *Operation) (id node.RequestID) {
	binary.BigEndian.PutUint64(id[:8], c.r.s.Seed+uint64(op.Attempts))
	binary.BigEndian.PutUint64(id[8:], uint64(op.Number)+1)
	return id
}

// attempt tries an operation once.
func (c *client) attempt(ctx context.Context, p *node.Process, op *Operation, request *node.Op) Outcome {
	op.Attempts++
	switch op.Kind {
	case OpLookup:
		return c.lookup(ctx, p, op)
	case OpCas:
		if op.If == node.Always && !c.expect(ctx, op) {
			return Failed
		}
		if request.If = op.If; request.If == node.IfVersion {
			request.Version = op.Expected.Version
		}
	}
	if c.w.Batch > 0 {
		op.Result, op.Err = c.r.frontend(op.From).serve(ctx, *request)
	} else {
		deadline := deadlineOf(ctx, c.r.w)
		c.r.w.Host(op.From).stamp(request, deadline)
		c.r.sent(request, deadline)
		op.Result, op.Err = c.r.w.Host(op.From).do(ctx, *request)
	}
	op.Owner = op.Result.Owner
	switch {
	case op.Err == nil:
		return Done
	case op.Kind == OpGet || hadNoEffect(op.Err):
		return Failed
	}
	return Unknown
}

// expect reads the key of a cas, on which its condition depends in all attempts.
func (c *client) expect(ctx context.Context, op *Operation) bool {
	if op.Expected, op.Err = c.r.w.Host(op.From).do(ctx, node.Op{Kind: node.OpGet, Key: op.Key, Level: op.Level}); op.Err != nil {
		return false
	}
	if op.If = node.IfVersion; !op.Expected.Found {
		op.If = node.IfAbsent
	}
	return true
}

// hadNoEffect reports whether the error of a write promises that nothing was applied: see node.Process.Do.
func hadNoEffect(err error) bool {
	if errors.Is(err, node.ErrUnknown) {
		return false
	}
	for _, certain := range []error{
		node.ErrInvalid, node.ErrNotReady, node.ErrNoRoute, node.ErrMinority, node.ErrStoreFull, node.ErrClockSkew, node.ErrConsistency, node.ErrCondition,
	} {
		if errors.Is(err, certain) {
			return true
		}
	}
	return false
}

// lookup looks an identifier up once, counts the calls, and judges the answer.
func (c *client) lookup(ctx context.Context, p *node.Process, op *Operation) Outcome {
	r := c.r
	task := r.w.current
	task.lookup = true
	defer func() { task.lookup = false }()
	began := r.w.Now()
	l, err := p.LookupBy(ctx, c.style, op.ID)
	if r.observer.Lookup != nil {
		r.observer.Lookup(LookupAttempt{op, began, l.Hops})
	}
	for i := range l.Hops {
		if hop := l.Hops[i].Err; hop == nil {
			op.Hops++
		} else if errors.Is(hop, node.ErrUnreachable) {
			op.Timeouts++
		}
	}
	op.Err, op.Owner = err, l.Owner.Self
	if err != nil {
		return Failed
	}
	if owner, ok := r.oracle.Owner(op.ID); ok && owner == op.Owner {
		return Done
	}
	op.Late = r.oracle.OwnedSince(op.Begin, op.ID, op.Owner)
	if op.Late || r.mayOwn(op) {
		return Done
	}
	return Wrong
}

// mayOwn reports whether a lookup's result is correct although the oracle names another owner. That is the case if the
// result is a joining node that its successor has already accepted, or if every node before it has left the ring or is
// unreachable from the lookup's origin. mayOwn sets op.Skipped if it passes over an unreachable node.
func (r *runner) mayOwn(op *Operation) bool {
	n, ok := numberOf(op.Owner.Addr)
	if !ok || int(n) >= len(r.hosts) || r.hosts[n].phase == phaseAway || !slices.Contains(r.w.Host(int(n)).Process().Nodes(), op.Owner) {
		return false
	}
	if r.hosts[n].phase == phaseJoining {
		return true
	}
	from, right := r.w.Host(op.From), true
	r.oracle.from(op.ID, func(m ring.Ref) bool {
		if m == op.Owner || ring.Between(op.ID, op.Owner.ID, m.ID) {
			return false
		}
		if n, ok := numberOf(m.Addr); ok {
			h := r.w.Host(int(n))
			// A leaving server gives up its positions first, but stays in the oracle until it has handed over its data.
			if r.hosts[n].phase == phaseLeaving && !h.Ready() {
				return true
			}
			right = h.Paused() || !r.w.Net().CanCall(from, h) || !r.w.Net().CanCall(h, from)
			op.Skipped = right
		}
		return right
	})
	return right
}

// finish counts an operation that has ended.
func (r *runner) finish(op *Operation) {
	if r.over {
		return
	}
	op.End = r.w.Now()
	r.open--
	r.ackedWrites.end(op)
	if r.returned != nil {
		r.returned.ended(op)
	}
	if r.offline != nil {
		r.offline.ended(op)
	}
	if r.checker != nil && !isCommand(op.Kind) {
		r.checker.End(op)
	}
	r.clients[op.Workload].count(op)
	if r.observer.End != nil {
		r.observer.End(op)
	}
}
