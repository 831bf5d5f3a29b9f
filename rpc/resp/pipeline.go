package resp

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/chordkv/chord/internal/load"
	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/internal/redis/program"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
	"github.com/chordkv/chord/rpc/internal/scriptsearch"
)

// pipeline holds the commands on keys that a client sent together. Commands on the same key run in order, and commands
// on different keys run concurrently, unless a barrier separates them (order.go).
//
// Reads of strings and many writes are single operations. Other commands are grouped into programs (plan.go), which run
// at the owners of their keys (dispatch.go). Operations and programs go to the ring in one batch (flush.go).
type pipeline struct {
	calls []call
	steps []step
	ops   []node.Op // one for each step
	args  [][]byte
	size  int // bytes of keys and values
	reads int // steps whose replies may be large

	buffered int // bytes of the replies that are already known

	// atomic is set for EXEC and for multi-key commands. All steps on a key then form one change, and so do the steps
	// on all keys if they share a hash tag. Nothing is applied if a key in watch has changed.
	atomic bool
	watch  []*watched
	exec   *execOutcome // set during EXEC

	long  bool // it may exceed maxContendedRun
	wide  bool // see wide.go
	mixed bool // it spans a barrier, so the steps may be ordered, or belong to several databases or transactions

	summary stepSummary // see order.go

	joined  []*joinedExec // see joinedexec.go
	joining *joinedExec   // the one whose commands are being added
	nested  int           // the calls whose replies are part of the reply to a joined EXEC

	hits, misses int64        // of reads
	failed       door.Failure // why the current command failed, for metrics

	deferred  deferredRun
	execution execution

	// These fields last for a whole run.
	admission *load.Pipeline // may be nil

	began   time.Time
	charged time.Duration   // see isHousekeeping
	renewed context.Context // replaces the context of the run; see replyInParts
	async   bool            // an event loop is taking commands, and must not block; see async.go
	taken   int             // bytes of input
	blocked *blockedCommand // the last command, if it is a blocking pop
	feeding feeding         // see precedence.go

	continues bool // input follows the current command

	scriptSearch *scriptsearch.Search // of the run; nil until it needs one

	// These fields save allocations.
	v          redis.Value    // of the current read; zero between reads
	wholes     []wholeCommand // of the steps
	planned    plan
	firstGroup group          // of planned
	oneAnswer  [1]node.Answer // if there is only one step; cleared by flush
}

// pipelines is a pool of empty pipelines. A session borrows one while it runs commands.
var pipelines = sync.Pool{New: func() any { return new(pipeline) }}

// call is one command in a pipeline.
type call struct {
	cmd   *command
	args  [][]byte  // for the slow log
	steps int       // the number of steps that belong to it
	err   error     // if set, the command is rejected with this error
	reply []byte    // if set, the command has already run
	out   *outgoing // what it publishes

	exec *joinedExec // set if the command is such an EXEC

	misses []miss // see emptykey.go

	// During EXEC; see keyless.go.
	late  *command // replaces cmd if the command runs after the commit
	resp3 bool     // the protocol of the reply, which HELLO can change within a transaction

	db uint8 // for the slow log
}

// step is the part of a command that concerns one key, or a whole command that needs all of its keys at once.
type step struct {
	cmd    *command
	args   [][]byte     // from the key on
	do     redis.Change // set for a step on one key, unless it is a single write
	answer redis.Answer // set if the step is a single write
	whole  *wholeCommand
	resp3  bool
	db     uint8

	ordered bool        // all steps on its hash tag must be in one program
	exec    *joinedExec // its transaction, if that has joined the pipeline

	group *group // set if the step is part of a program
	index int    // of the step in its group, or of its operation in the plan
}

// wholeCommand is a script, or a command that uses several keys of one hash tag together.
type wholeCommand struct {
	program.Step
	keys     [][]byte // in the ring; a script may use others too
	readOnly bool

	source     []byte // of a script; dispatch.encode decides whether Step.Source contains it
	sendSource bool   // with the first attempt
}

// readOnly reports whether the step certainly changes nothing.
func (st *step) readOnly() bool {
	if st.whole != nil {
		return st.whole.readOnly
	}
	return st.cmd.Flags&redis.ReadOnly != 0
}

// keep returns a copy of args that is valid until the pipeline is reset, because the parser reuses the slice. The bytes
// of the arguments must not change until flush returns.
func (p *pipeline) keep(args [][]byte) [][]byte {
	from := len(p.args)
	p.args = append(p.args, args...)
	return p.args[from:]
}

// grow makes room for more commands. Without it, the lists of a large transaction would be copied many times.
func (p *pipeline) grow(commands int) {
	p.calls, p.steps, p.ops = slices.Grow(p.calls, commands), slices.Grow(p.steps, commands), slices.Grow(p.ops, commands)
	p.args = slices.Grow(p.args, 2*commands)
}

// add appends a command that treats each of its keys separately.
func (p *pipeline) add(s *session, cmd *command, args [][]byte) {
	args = p.keep(args)
	c := call{cmd: cmd, args: args, db: uint8(s.db)}
	switch {
	case !cmd.oneStep:
		c.err = p.stepPerKey(s, &c)
	case len(args[cmd.Keys.First]) == 0 && cmd.MissesEmptyKey():
		c.err = c.addMiss(args[cmd.Keys.First:])
	default:
		c.steps, c.err = 1, p.step(s, cmd, args[cmd.Keys.First:])
	}
	if c.err != nil {
		p.steps, p.ops = p.steps[:len(p.steps)-c.steps], p.ops[:len(p.ops)-c.steps]
		c.steps = 0
	}
	p.calls = append(p.calls, c)
}

// stepPerKey appends the steps of a command with several keys, and counts them in its call even after an error.
func (p *pipeline) stepPerKey(s *session, c *call) (err error) {
	cmd, args := c.cmd, c.args
	again := cmd.Repeats(args)
	var skipped map[string]int
	whole := cmd.EachKey(args, func(args [][]byte) {
		switch key, n := args[0], skipped[string(args[0])]; {
		case err != nil:
		case len(key) == 0 && cmd.MissesEmptyKey():
			err = c.addMiss(args)
		case n+1 < again[string(key)]:
			if skipped == nil {
				skipped = make(map[string]int)
			}
			skipped[string(key)]++
		case n > 0 && s.door.atOwner():
			err = p.repeatedStep(s, cmd, args, n)
			c.steps++
		default:
			err = p.step(s, cmd, args)
			c.steps++
		}
	})
	if !whole {
		return redis.WrongArity(cmd.Name)
	}
	return err
}

// repeatedStep appends the step for a key that MSET has named before. As in Redis, each mention has a keyspace event.
// The step is atomic, so nobody can see the earlier values, and they need not be sent.
func (p *pipeline) repeatedStep(s *session, cmd *command, pair [][]byte, earlier int) error {
	args := slices.Concat([][]byte{[]byte(cmd.Name)}, slices.Repeat([][]byte{pair[0], {}}, earlier), pair)
	p.wholeStep(s, cmd, pair[:1], wholeCommand{Step: program.Step{Kind: program.Command, Args: args}})
	return s.checkKey(pair[0])
}

// step appends the step for one key of a command.
func (p *pipeline) step(s *session, cmd *command, args [][]byte) error {
	st := step{cmd: cmd, args: args, resp3: s.RESP3, db: uint8(s.db)}
	var op node.Op
	var err error
	if cmd.Flags&redis.ReadOnly != 0 {
		op = node.Op{Kind: node.OpGet, Bare: cmd.Flags&redis.MetadataOnly != 0, Level: s.readLevel()}
		op.Peek = cmd.Flags&(redis.Peeks|redis.MetadataOnly) != 0 || s.noTouch && cmd.Name != "touch"
	} else if cmd.ParseOp != nil {
		op, st.answer = cmd.ParseOp(args)
		op.Writer = s.tracker.writer()
	}
	if st.answer == nil {
		st.do, err = cmd.ParseKey(args)
	}
	if err == nil {
		err = s.checkKey(args[0])
	}

	// The key and the value are copied, because the ring may still use them after the reply.
	prefix, key := s.prefix(), args[0]
	own := make([]byte, 0, len(prefix)+len(key)+len(op.Value))
	own = append(append(append(own, prefix...), key...), op.Value...)
	size := len(own) - len(op.Value)
	op.Key = own[:size:size]
	if op.Value != nil {
		op.Value = own[size:]
	}
	p.steps, p.ops, p.size = append(p.steps, st), append(p.ops, op), p.size+len(own)
	if st.answer == nil && !op.Bare {
		p.size += totalLen(args[1:])
		if !cmd.brief {
			p.reads++
		}
	}
	return err
}

// addWhole appends a command as a single step. It has at least one key, and its keys share a hash tag.
func (p *pipeline) addWhole(s *session, cmd *command, keys [][]byte, command wholeCommand) {
	p.wholeStep(s, cmd, keys, command)
	p.calls = append(p.calls, call{cmd: cmd, steps: 1})
}

// wholeStep appends the step of a wholeCommand.
func (p *pipeline) wholeStep(s *session, cmd *command, keys [][]byte, command wholeCommand) {
	// If the list grows, earlier steps keep using its old array.
	p.wholes = append(p.wholes, command)
	whole := &p.wholes[len(p.wholes)-1]
	whole.RESP3, whole.Prefix = s.RESP3, s.prefix()
	// The bytes are not reused, because the ring may still use them after the reply.
	own, first := make([]byte, 0, len(keys)*len(whole.Prefix)+totalLen(keys)), len(p.args)
	for _, key := range keys {
		from := len(own)
		own = append(append(own, whole.Prefix...), key...)
		p.args = append(p.args, slices.Clip(own[from:]))
	}
	whole.keys = slices.Clip(p.args[first:])
	p.steps, p.ops = append(p.steps, step{cmd: cmd, whole: whole, db: uint8(s.db)}), append(p.ops, node.Op{Key: whole.keys[0]})
	p.size, p.reads = p.size+totalLen(whole.Keys)+totalLen(whole.Args), p.reads+1
}

func totalLen(list [][]byte) (n int) {
	for _, b := range list {
		n += len(b)
	}
	return n
}

// maxKept is the largest capacity of a list that a pipeline keeps for reuse.
const maxKept = 256

// emptied returns an empty list that reuses the memory of list, unless that is large.
func emptied[T any](list []T) []T {
	if cap(list) > maxKept {
		return nil
	}
	clear(list)
	return list[:0]
}

// reset empties the pipeline and drops its references to arguments and values. It does not write to the large
// fields that the commands have not used, which are probably not in the CPU's cache.
func (p *pipeline) reset() {
	p.calls, p.steps, p.ops, p.args = emptied(p.calls), emptied(p.steps), emptied(p.ops), emptied(p.args)
	p.wholes = emptied(p.wholes)
	p.size, p.reads, p.buffered, p.hits, p.misses = 0, 0, 0, 0, 0
	if len(p.planned.groups)+len(p.planned.ops) > 0 {
		p.resetPlan()
	}
	p.long, p.wide, p.mixed, p.summary = false, false, false, stepSummary{}
	if len(p.joined) > 0 {
		p.resetJoined()
	}
	p.deferred.reset()
}

// addError appends a command that is rejected.
func (p *pipeline) addError(err error) { p.calls = append(p.calls, call{err: err}) }

// addReply appends a command whose reply is already known. out, which may be nil, is what it publishes.
func (p *pipeline) addReply(reply []byte, out *outgoing) {
	p.calls, p.buffered = append(p.calls, call{reply: reply, out: out}), p.buffered+len(reply)
}
