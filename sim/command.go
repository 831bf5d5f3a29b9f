package sim

import (
	"bytes"
	"context"
	"crypto/sha1"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/chordkv/chord/internal/redis/lua"
	"github.com/chordkv/chord/internal/redis/program"
	"github.com/chordkv/chord/node"
)

// This file has what the workloads of Redis commands share. Each of them works on objects: queues (command_queue.go),
// banks (command_bank.go), hashes and sorted sets (command_hash.go), and counters (command_counter.go).

// object is a key, or a few keys of one hash tag, together with what clients have learned about its contents.
type object interface {
	// act draws a command, executes it and checks its reply.
	act(c *command)
	// read reads the whole object and checks it.
	read(c *command)
	// audit checks that the commands account for every change that clients have seen. No command may be in flight.
	audit()
}

// commands is the state of a run's workloads of Redis commands.
type commands struct {
	r       *runner
	checked bool // the settings promise what the checks require
	scripts *lua.Scripts
	objects map[string]object // by name
	names   []string          // in order of first use
	writers map[int]*command  // the programs that may write, by Operation.Number
}

func newCommands(r *runner) *commands {
	return &commands{
		r: r, checked: r.s.Checks.Data && r.s.linearizable(), scripts: lua.New(),
		objects: make(map[string]object), writers: make(map[int]*command),
	}
}

// isCommand reports whether a value of Workload.Op names a workload of Redis commands.
func isCommand(op string) bool {
	return op == OpQueue || op == OpBank || op == OpHash || op == OpZset || op == OpCounter || op == opSnapshot
}

func (s *Scenario) hasCommands() bool {
	return slices.ContainsFunc(s.Workload, func(w Workload) bool { return isCommand(w.Op) })
}

// object returns the name of a workload's object with the given number, and creates the object on first use.
func (s *commands) object(w *Workload, number int) (name string) {
	name = fmt.Sprintf("%s-%d", w.Op, number)
	if w.Tagged || w.Op == OpBank {
		name = fmt.Sprintf("{tag-%d}:%s", number, w.Op)
	}
	if s.objects[name] != nil {
		return name
	}
	var o object
	switch w.Op {
	case OpQueue:
		o = newRedisQueue(s, name)
	case OpBank:
		o = &bank{newSequence(s, name)}
	case OpHash, OpZset:
		o = &hash{newSequence(s, name), w.Op == OpZset}
	case opSnapshot:
		o = &snapshots{all: s, rand: NewRand(s.r.s.Seed, "snapshots", number)}
	default:
		o = &redisCounter{newSequence(s, name)}
	}
	s.objects[name], s.names = o, append(s.names, name)
	return name
}

// command is an Operation of a workload of Redis commands, while it runs and afterward.
type command struct {
	*Operation
	all      *commands
	frontend *frontend
	ctx      context.Context
	rand     *Rand
	what     string // describes the command in reports

	large bool          // its program writes more than a journal of data format 7 can hold
	reply []byte        // of its program, if the client got one
	runs  []*programRun // of its program, except those that certainly had no effect
	// effects returns what a run with the given replies has used up: the numbers that it drew from a sequence, or the
	// elements that it popped.
	effects func(replies []any) []int64
}

// perform calls do with a command for op, on a task of the issuing server.
func (s *commands) perform(ctx context.Context, op *Operation, rand *Rand, do func(object, *command)) {
	do(s.objects[string(op.Key)], &command{Operation: op, all: s, frontend: s.r.frontend(op.From), ctx: ctx, rand: rand})
}

func (c *command) String() string {
	return fmt.Sprintf("%s (operation %d, sent by %s at %v)", c.what, c.Number, addrOf(c.From), c.Begin)
}

// uncertain reports whether the command may have taken effect without its client knowing.
func (c *command) uncertain() bool { return c.Outcome != Done && c.Outcome != Failed }

// do executes an operation with retries, and reports whether it has succeeded.
func (c *command) do(op node.Op, writes bool) bool {
	c.Result, c.Attempts, c.Err = c.frontend.settle(c.ctx, c.frontend.serve, op, writes)
	c.Owner = c.Result.Owner
	switch {
	case c.Err == nil:
		c.Outcome = Done
	case writes && errors.Is(c.Err, node.ErrUnknown):
		c.Outcome = Unknown
	default:
		c.Outcome = Failed
	}
	return c.Err == nil
}

// get reads keys that a later write depends on. It returns nil, and ends the command, if a read fails.
func (c *command) get(keys ...string) []node.Result {
	ops := make([]node.Op, len(keys))
	for i, key := range keys {
		ops[i] = node.Op{Kind: node.OpGet, Key: []byte(key)}
	}
	results := make([]node.Result, len(keys))
	for i, a := range c.frontend.settleAll(c.ctx, c.frontend.serve, ops) {
		if results[i] = a.Result; a.Err != nil {
			c.Outcome, c.Attempts, c.Err = Failed, 1, a.Err
			return nil
		}
	}
	return results
}

// query runs a read-only program on key. It returns the replies, or nil if the program has failed.
func (c *command) query(key string, steps ...program.Step) []any {
	return c.send(key, &program.Program{Steps: steps}, false)
}

// update is like query for a program that may write. Some programs get an additional step whose reply is too large for
// a receipt, so that the owner must store it separately.
func (c *command) update(key string, p program.Program) []any {
	if c.rand.IntN(16) == 0 {
		p.Steps = append(p.Steps, script("return string.rep(ARGV[1], 500)", nil, fmt.Sprintf("%09d.", c.Number)))
	}
	c.all.writers[c.Number] = c
	return c.send(key, &p, true)
}

func (c *command) send(key string, p *program.Program, writes bool) (replies []any) {
	if c.do(node.Op{Kind: node.OpProgram, Key: []byte(key), Value: numbered(c.Number, p)}, writes) {
		c.reply, c.Result.Found = c.Result.Value, true
		if replies, c.Err = decodeReplies(c.reply); c.Err != nil {
			c.Outcome = Failed
		}
	}
	c.checkOutcome()
	if writes {
		c.checkRuns()
	}
	return replies
}

// redisCall returns the step for a Redis command. Its arguments are strings and integers.
func redisCall(args ...any) program.Step { return program.Step{Args: textsOf(args)} }

// script returns the step for a Lua script.
func script(source string, keys []string, args ...any) program.Step {
	sum := sha1.Sum([]byte(source))
	s := program.Step{Kind: program.Script, Name: hex.EncodeToString(sum[:]), Source: []byte(source), Args: textsOf(args)}
	for _, key := range keys {
		s.Keys = append(s.Keys, []byte(key))
	}
	return s
}

func textsOf(args []any) [][]byte {
	texts := make([][]byte, len(args))
	for i, arg := range args {
		texts[i] = fmt.Append(nil, arg)
	}
	return texts
}

// errReply means that a command of a workload has got an error reply, which none of them should.
var errReply = errors.New("unexpected reply")

// decodeReplies decodes the result of a program. Each reply is a string, nil, or a []any of replies.
func decodeReplies(result []byte) ([]any, error) {
	r, err := program.DecodeResult(result)
	if err != nil {
		return nil, err
	}
	replies := make([]any, len(r.Replies))
	for i, resp := range r.Replies {
		if replies[i], _, err = decodeRESP(resp); err != nil {
			return nil, err
		}
	}
	return replies, nil
}

// decodeRESP decodes the first value of a reply in RESP2.
func decodeRESP(b []byte) (value any, rest []byte, err error) {
	line, rest, ok := bytes.Cut(b, []byte("\r\n"))
	if !ok || len(line) == 0 || !strings.ContainsRune("+:$*", rune(line[0])) {
		return nil, nil, fmt.Errorf("%w: %.200q", errReply, b)
	}
	if line[0] == '+' || line[0] == ':' {
		return string(line[1:]), rest, nil
	}
	n, err := strconv.Atoi(string(line[1:]))
	switch {
	case err != nil || n > len(rest) || line[0] == '$' && n >= 0 && n+2 > len(rest):
		return nil, nil, fmt.Errorf("%w: %.200q", errReply, b)
	case n < 0:
		return nil, rest, nil
	case line[0] == '$':
		return string(rest[:n]), rest[n+2:], nil
	}
	list := make([]any, n)
	for i := range list {
		if list[i], rest, err = decodeRESP(rest); err != nil {
			return nil, nil, err
		}
	}
	return list, rest, nil
}

// listOf returns the items of an array reply. A null reply has none.
func listOf(reply any) []any {
	list, _ := reply.([]any)
	return list
}

// integer returns the number in a reply, which is 0 for a null reply.
func (c *command) integer(reply any) int64 {
	if reply == nil {
		return 0
	}
	text, _ := reply.(string)
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		c.fail(CheckValue, "%v returned %.40q instead of a number", c, reply)
	}
	return n
}

// stored returns the number in a key that a get has read, which is 0 for a missing key.
func (c *command) stored(r *node.Result) int64 {
	if !r.Found {
		return 0
	}
	return c.integer(string(r.Value))
}
