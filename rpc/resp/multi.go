package resp

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/chordkv/chord/internal/contract/recycle"
	"github.com/chordkv/chord/internal/load"
	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
)

var transactionCommands = []command{
	{
		spec: spec{
			Name: "multi", Arity: 1, Flags: redis.NoScript | redis.Fast, Group: "transactions", Since: "1.2.0",
			Differs: redis.NotAtomicAcrossTags,
		},
		mode: immediate | prospective, serve: multi,
	},
	{spec: spec{Name: "exec", Arity: 1, Flags: redis.NoScript, Group: "transactions", Since: "1.2.0"}, mode: immediate, serve: exec},
	{
		spec: spec{Name: "discard", Arity: 1, Flags: redis.NoScript | redis.Fast, Group: "transactions", Since: "2.0.0"},
		mode: immediate, serve: discard,
	},
	{
		spec: spec{
			Name: "watch", Syntax: "key", Arity: -2, Flags: redis.NoScript | redis.Fast, Keys: allKeys, Group: "transactions", Since: "2.2.0",
			Differs: redis.NeedsOneTag,
		},
		mode: immediate, serve: watch,
	},
	{
		spec: spec{Name: "unwatch", Arity: 1, Flags: redis.NoScript | redis.Fast, Group: "transactions", Since: "2.2.0"},
		mode: stateless, serve: unwatch,
	},
}

// Limits on the bytes of commands that MULTI queues.
const (
	maxQueued    = node.MaxProgramBytes
	maxAllQueued = 256 << 20 // of all clients; at most a quarter of the budget for reads
)

// transaction is the state of a connection between WATCH or MULTI and EXEC.
type transaction struct {
	open    bool
	broken  bool // a command was refused, so EXEC will be too
	selects bool // a queued command may change the database

	// unguarded is set if a WATCH has been refused or unavailable. EXEC then replies as if a key had changed, because
	// some client libraries ignore the reply to WATCH.
	unguarded      bool
	watchMoved     bool // a WATCH has got MOVED; see session.redirect
	precedesWrites bool // command.precedesWrites holds for one of the queued commands

	queue *commandQueue // nil while it is empty
	size  int
	keys  int // for how many keys EXEC is charged
	watch []*watched
}

// commandQueue holds the commands of a transaction.
type commandQueue struct {
	commands [][][]byte
	memory   argStore
	cost     load.Cost
}

var commandQueues recycle.Values[commandQueue]

// recycle ends the use of a queue, which may be nil.
func (q *commandQueue) recycle() {
	if q != nil {
		q.commands, q.cost = emptied(q.commands), 0
		q.memory.reset()
		commandQueues.Put(q)
	}
}

// queued returns the queued commands. Like a connection's input, they must not be used after they have been executed.
func (t *transaction) queued() [][][]byte {
	if t.queue == nil {
		return nil
	}
	return t.queue.commands
}

// watched is the state of a key at the time of WATCH.
type watched struct {
	key     []byte // in the ring
	found   bool
	version node.Version
	group   *group // during EXEC
}

// add queues a command until EXEC.
func (t *transaction) add(s *session, cmd *command, args [][]byte) error {
	d, size := s.door, 0
	for _, a := range args {
		size += len(a) + 32 // with the slice that holds it
	}
	const exceeded = "ERR the commands queued since MULTI exceed the size limit"
	if t.size+size > maxQueued {
		return redis.Error(fmt.Sprintf("%s of %d MiB", exceeded, maxQueued>>20))
	}
	if !s.mayQueue(size) {
		return redis.Error(fmt.Sprintf("%s that this server's memory allows (%d MiB for all clients)", exceeded, s.queueBudget()>>20))
	}
	d.queued.Add(int64(size))
	t.selects = t.selects || cmd.Name == "select"
	t.precedesWrites = t.precedesWrites || cmd.precedesWrites()
	t.size, t.keys = t.size+size, t.keys+keyCharge(cmd, args, s.standalone || s.singleShard() && !t.selects)
	if t.queue == nil {
		t.queue = commandQueues.Get()
	}
	t.queue.cost += s.door.costOf(cmd, args, size)
	t.queue.commands = append(t.queue.commands, t.queue.memory.copy(args))
	return nil
}

// mayQueue reports whether the transactions of all clients together may grow by so many bytes.
func (s *session) mayQueue(size int) bool {
	return s.door.queued.Load()+int64(size) <= int64(s.queueBudget())
}

func (s *session) queueBudget() int { return min(maxAllQueued, s.Memory.PoolSize()/4) }

// watchedBytes is the memory of a watched key besides its name. Watched keys count against maxAllQueued.
const watchedBytes = 128

// unwatch drops the watched keys.
func (t *transaction) unwatch(d *Door) {
	for _, w := range t.watch {
		d.queued.Add(-int64(len(w.key) + watchedBytes))
	}
	t.watch, t.unguarded, t.watchMoved = nil, false, false
}

// end drops the queued commands and the watched keys.
func (t *transaction) end(d *Door) {
	t.unwatch(d)
	d.queued.Add(-int64(t.size))
	t.queue.recycle()
	*t = transaction{}
}

func multi(_ context.Context, s *session, _ [][]byte) {
	if s.tx.open {
		s.Fail(redis.Error("ERR MULTI calls can not be nested"))
		return
	}
	s.tx.open = true
	s.OK()
}

func discard(_ context.Context, s *session, _ [][]byte) {
	if !s.tx.open {
		s.Fail(redis.Error("ERR DISCARD without MULTI"))
		return
	}
	s.tx.end(s.door)
	s.OK()
}

func watch(ctx context.Context, s *session, args [][]byte) {
	if s.tx.open {
		s.Fail(redis.Error("ERR WATCH inside MULTI is not allowed"))
		return
	}
	var all [][]byte
	for _, w := range s.tx.watch {
		all = append(all, w.key)
	}
	before := len(all)
	for _, arg := range args[1:] {
		if len(arg) == 0 {
			s.Fail(errEmptyKey)
			return
		}
		all = append(all, append([]byte(s.prefix()), arg...))
	}
	if s.involvesShard(s.tx.watch) && door.DatabaseOf(all[0]) != s.db {
		s.Fail(errTwoDatabases)
		return
	}
	if !redis.OneTag(all) {
		s.Fail(redis.ErrCrossSlot)
		return
	}
	defer s.invalidateWatched(args[1:])
	var gets []node.Op
	seen := make(map[string]bool, len(all))
	for i, key := range all {
		if i >= before && !seen[string(key)] { // the first WATCH of a key counts
			gets = append(gets, node.Op{Kind: node.OpGet, Key: key, Bare: true})
		}
		seen[string(key)] = true
	}
	if len(gets) == 0 {
		s.OK()
		return
	}
	if !s.mayQueue(totalLen(all[before:]) + len(gets)*watchedBytes) {
		s.tx.unguarded = true
		s.Fail(redis.Error("ERR the watched keys exceed this server's memory for transactions"))
		return
	}
	// Keys that could be read stay watched even if others fail, because EXEC may still run.
	var failure error
	for i, a := range s.door.keys.DoAll(ctx, gets) {
		if failure = cmp.Or(failure, a.Err); a.Err == nil {
			s.door.queued.Add(int64(len(gets[i].Key) + watchedBytes))
			s.tx.watch = append(s.tx.watch, &watched{key: gets[i].Key, found: a.Result.Found, version: a.Result.Version})
		} else if is := door.FailureOf(a.Err); is != door.Denied && is != door.Invalid { // those are the client's mistakes
			s.tx.unguarded = true
		}
	}
	if failure != nil {
		s.Fail(failureOf(failure))
		return
	}
	s.OK()
}

func unwatch(_ context.Context, s *session, _ [][]byte) {
	s.tx.unwatch(s.door)
	s.OK()
}

// execution is the state of an EXEC whose commands are in the pipeline.
type execution struct {
	tx      transaction
	outcome execOutcome
	from    int      // the offset of the reply
	cmd     *command // EXEC itself
	lazy    bool     // see beginLazyExec

	rest     [][][]byte        // the queued commands after the one that is being added
	rights   []byte            // with which the commands in the pipeline were added; see encodedRights
	earlier  map[string]string // during a listing; see probedTypes
	noMemory error             // why the reply to a command from addKeyless was dropped

	// The state of the session before the commands.
	silent silence
	db     int
	level  node.Level
}

// exec runs the queued commands as an atomic pipeline.
func exec(ctx context.Context, s *session, _ [][]byte) {
	if begun := s.beginExec(ctx); begun {
		s.pipeline.flush(s.visitor.Context(ctx), s) // a queued command may have logged in
		s.endExec()
	}
}

// beginExec adds the queued commands to the pipeline. It reports false if it has replied instead.
func (s *session) beginExec(ctx context.Context) bool {
	if !s.tx.open {
		s.Fail(redis.Error("ERR EXEC without MULTI"))
		return false
	}
	if s.tx.unguarded && !s.tx.broken {
		s.tx.end(s.door)
		s.NullArray()
		return false
	}
	if err := s.admitExec(ctx); err != nil {
		s.tx.end(s.door)
		s.Fail(err)
		return false
	}
	p, x := s.pipeline, &s.pipeline.execution
	*x = execution{tx: s.tx, from: len(s.Out), cmd: s.client.cmd.Load(), silent: s.silent, db: s.db, level: s.level}
	s.tx = transaction{}
	s.silent = replies // CLIENT REPLY must not suppress parts of the array
	s.Array(len(x.tx.queued()))
	p.atomic, p.watch, p.exec = true, x.tx.watch, &x.outcome
	p.grow(len(x.tx.queued()))
	x.rights = s.currentRights()
	for i, args := range x.tx.queued() {
		x.rest = x.tx.queued()[i+1:]
		cmd, err := s.door.commands.resolve(args)
		s.do(ctx, cmd, args, err)
		if err == nil && cmd.changesProtocol() {
			ctx = s.visitor.Context(ctx)
		}
		if n := len(p.calls); n > 0 {
			p.calls[n-1].resp3 = s.RESP3
		}
	}
	return true
}

// admitExec returns the reply to an EXEC whose commands must not run, or nil.
func (s *session) admitExec(ctx context.Context) error {
	if s.tx.broken {
		return redis.Error("EXECABORT Transaction discarded because of previous errors.")
	}
	if err := s.checkWatched(s.tx.watch, s.tx.queued()); err != nil {
		return err
	}
	if err := admitKeys(ctx, s.tx.keys); err != nil {
		return redis.Error("EXECABORT Transaction discarded because of: " + err.Error())
	}
	return nil
}

// endExec completes the reply to EXEC, after the pipeline has been flushed.
func (s *session) endExec() {
	p, x := s.pipeline, &s.pipeline.execution
	if s.silent == replies {
		s.silent = x.silent
	}
	p.atomic, p.watch, p.exec = false, nil, nil
	if x.outcome.replaceReply(&s.Reply, x.from) { // the client does not learn that a SELECT or READONLY has succeeded
		s.db, s.level = x.db, x.level
		s.client.set(func(c *details) { c.db = uint8(s.shownDB()) })
	}
	s.client.cmd.Store(x.cmd) // CLIENT LIST should show EXEC, not the last queued command
	x.tx.end(s.door)
	*x = execution{}
}

// beginLazyExec serves an EXEC that is the last command of its run. It leaves the queued commands in the pipeline, so
// that they can be deferred like any others.
func (s *session) beginLazyExec(ctx context.Context, cmd *command, args [][]byte) {
	from := len(s.Out)
	begun := s.beginExec(ctx)
	s.pipeline.execution.lazy = begun
	if !begun {
		s.finish(cmd, args, 0, 0, s.Out[from:])
		s.endReply(from)
	}
}

// finishLazyExec is the second half of beginLazyExec, for the end of the run.
func (s *session) finishLazyExec() {
	cmd, from := s.pipeline.execution.cmd, s.pipeline.execution.from
	s.endExec()
	s.Reply.Finish(from)
	s.finish(cmd, nil, time.Since(s.pipeline.began), 0, s.Out[from:])
	s.endReply(from)
}

// involvesShard reports whether the selected database, or that of the watched keys, is a single-shard database.
func (s *session) involvesShard(watch []*watched) bool {
	return s.singleShard() || len(watch) > 0 && door.SingleShard(door.DatabaseOf(watch[0].key))
}

// checkWatched returns an error unless the queued commands can run atomically with the check of the watched keys.
func (s *session) checkWatched(watch []*watched, queue [][][]byte) error {
	switch {
	case watch == nil:
	case s.involvesShard(watch):
		return s.checkWatchedShard(watch, queue)
	case !s.sharesWatchedTag(watch, queue):
		return redis.ErrCrossSlot
	}
	return nil
}

// sharesWatchedTag reports whether the queued commands use only keys that can change atomically with the watched keys.
func (s *session) sharesWatchedTag(watch []*watched, queue [][][]byte) bool {
	var all [][]byte
	for _, w := range watch {
		all = append(all, w.key)
	}
	for _, args := range queue {
		cmd, err := s.door.commands.resolve(args)
		if err != nil || cmd.mode&stateless != 0 || cmd.serve != nil && s.allowedWithWatch(cmd, args) {
			continue
		}
		keys := cmd.keysIn(args)
		if len(keys) == 0 || cmd.serve != nil && cmd.ParseTxn == nil && cmd.ParseQuery == nil { // it would run outside the transaction
			return false
		}
		for _, k := range keys {
			all = append(all, append([]byte(s.prefix()), k...))
		}
	}
	return redis.OneTag(all)
}
