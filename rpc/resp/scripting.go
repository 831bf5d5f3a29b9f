package resp

import (
	"bytes"
	"context"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/internal/redis/lua"
	"github.com/chordkv/chord/internal/redis/quota"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
)

var scriptCommands = []command{
	{
		spec: spec{
			Name: "eval", Syntax: "script numkeys [key [key ...]] [arg [arg ...]]", Arity: -3, Flags: redis.NoScript | redis.MovableKeys, Group: "scripting", Since: "2.6.0",
			Differs: redis.NeedsOneTag,
		},
		plan: eval,
	},
	{
		spec: spec{
			Name: "evalsha", Syntax: "sha1 numkeys [key [key ...]] [arg [arg ...]]", Arity: -3, Flags: redis.NoScript | redis.MovableKeys, Group: "scripting", Since: "2.6.0",
			Differs: "each server has its own script cache",
		},
		plan: evalSum,
	},
	{
		spec: spec{
			Name: "eval_ro", Syntax: "script numkeys [key [key ...]] [arg [arg ...]]", Arity: -3, Flags: redis.NoScript | redis.ReadOnly | redis.MovableKeys, Group: "scripting", Since: "7.0.0",
			Differs: redis.NeedsOneTag,
		},
		plan: eval,
	},
	{
		spec: spec{
			Name: "evalsha_ro", Syntax: "sha1 numkeys [key [key ...]] [arg [arg ...]]", Arity: -3, Flags: redis.NoScript | redis.ReadOnly | redis.MovableKeys, Group: "scripting", Since: "7.0.0",
			Differs: "each server has its own script cache",
		},
		plan: evalSum,
	},
	{
		spec: spec{Name: "script", Arity: -2, Group: "scripting", Since: "2.6.0"},
		sub: []command{
			{
				spec: spec{
					Name: "script|load", Syntax: "script", Arity: 3, Flags: redis.NoScript, Group: "scripting", Since: "2.6.0",
					Differs: "each server has its own script cache",
				},
				serve: loadScript,
			},
			{
				spec:  spec{Name: "script|exists", Syntax: "sha1 [sha1 ...]", Arity: -3, Flags: redis.NoScript, Group: "scripting", Since: "2.6.0"},
				serve: scriptsExist,
			},
			{
				spec:  spec{Name: "script|flush", Syntax: "[ASYNC | SYNC]", Arity: -2, Flags: redis.NoScript, Group: "scripting", Since: "2.6.0"},
				serve: flushScripts,
			},
			{
				spec: spec{
					Name: "script|kill", Arity: 2, Flags: redis.NoScript, Group: "scripting", Since: "2.6.0",
					Differs: "has no effect, because Chord stops every script automatically after about 0.3 s",
				},
				serve: killScript,
			},
		},
	},
}

func loadScript(_ context.Context, s *session, args [][]byte) {
	p, err := s.door.scripts.Load(args[2])
	if err != nil {
		s.Fail(redis.Error("ERR " + err.Error()))
		return
	}
	s.Text(p.Sum)
}

func scriptsExist(_ context.Context, s *session, args [][]byte) {
	s.Array(len(args) - 2)
	for _, sum := range args[2:] {
		s.Bool(s.door.scripts.Find(strings.ToLower(string(sum))) != nil)
	}
}

func flushScripts(_ context.Context, s *session, args [][]byte) {
	if len(args) > 3 || len(args) == 3 && !bytes.EqualFold(args[2], []byte("sync")) && !bytes.EqualFold(args[2], []byte("async")) {
		s.Fail(redis.Error("ERR SCRIPT FLUSH only support SYNC|ASYNC option"))
		return
	}
	s.door.scripts.Flush()
	s.OK()
}

func killScript(_ context.Context, s *session, _ [][]byte) {
	s.Fail(redis.Error("NOTBUSY No scripts in execution right now."))
}

func eval(ctx context.Context, s *session, args [][]byte) {
	s.run(ctx, args, func(source []byte) (*lua.Program, error) {
		p, err := s.door.scripts.LoadOnce(source)
		if err != nil {
			err = redis.Error("ERR " + err.Error())
		}
		return p, err
	})
}

func evalSum(ctx context.Context, s *session, args [][]byte) {
	const unknown redis.Error = "NOSCRIPT No matching script. Please use EVAL."
	if len(args[1]) != 40 { // before the number of keys is looked at
		s.pipeline.addError(unknown)
		return
	}
	s.run(ctx, args, func(sum []byte) (*lua.Program, error) {
		if p := s.door.scripts.Find(strings.ToLower(string(sum))); p != nil {
			return p, nil
		}
		return nil, unknown
	})
}

// run adds a script to the pipeline.
func (s *session) run(ctx context.Context, args [][]byte, find func([]byte) (*lua.Program, error)) {
	keys, rest, err := scriptKeys(args)
	var p *lua.Program
	if err == nil {
		p, err = find(args[1])
	}
	if err == nil && len(keys) > 1 && !redis.OneTag(keys) {
		err = redis.ErrCrossSlot
	}
	if err != nil {
		s.pipeline.addError(err)
		return
	}
	cmd := s.door.commands.find(args[0])
	r := &scriptRun{
		names: copied(keys), given: len(keys), prefix: s.prefix(), ctx: ctx, door: s.door, client: s.client, visitor: s.visitor, program: p, now: time.Now(), readonly: p.ReadOnly || cmd.Flags&redis.ReadOnly != 0,
		call: lua.Call{Args: copied(rest), Seed: rand.Uint32(), RESP: 2},
	}
	if r.call.Keys = r.names; s.RESP3 {
		r.call.RESP = 3
	}
	switch {
	case len(keys) == 1 && s.door.usesOneKey(p):
		s.pipeline.addChange(s, cmd, r.names[0], func(v *redis.Value, w *redis.Reply) { runWithGivenKeys(r.change, []*redis.Value{v}, w) }, &r.out)
		return
	case len(keys) == 0:
		w := s.newReply()
		if err := quota.Do(ctx, func(ctx context.Context) error { return r.runWithoutKeys(ctx, &w) }); err != nil {
			s.pipeline.addError(failureOf(err))
			return
		}
		if len(r.names) == 0 {
			s.pipeline.addReply(w.Out, &r.out)
			return
		}
		w.Free()
		r.given = len(r.names)
	}
	s.pipeline.addTxnChange(ctx, s, cmd, r.names, r.change, &r.out)
}

// usesOneKey reports whether a script that is given one key provably uses no other. Such a script can share a write
// with other clients' commands on that key.
func (d *Door) usesOneKey(p *lua.Program) bool {
	return p.Plain && !slices.ContainsFunc(p.Commands, func(name string) bool {
		cmd := d.commands.find([]byte(name))
		return cmd != nil && !cmd.SingleKey()
	})
}

// scriptKeys splits the arguments of EVAL into keys and other arguments.
func scriptKeys(args [][]byte) (keys, rest [][]byte, err error) {
	n, ok := redis.ParseInt(args[2])
	switch rest = args[3:]; {
	case !ok:
		return nil, nil, redis.ErrInteger
	case n < 0:
		return nil, nil, redis.Error("ERR Number of keys can't be negative")
	case n > int64(len(rest)):
		return nil, nil, redis.Error("ERR Number of keys can't be greater than number of args")
	}
	return rest[:n], rest[n:], nil
}

func copied(args [][]byte) [][]byte {
	own := make([][]byte, len(args))
	for i, a := range args {
		own[i] = bytes.Clone(a)
	}
	return own
}

// scriptRun is one call of a script. If the script runs again after a conflict, it sees the same time and the same
// random numbers.
type scriptRun struct {
	ctx      context.Context
	door     *Door
	client   *client
	visitor  *door.Visitor
	program  *lua.Program
	call     lua.Call
	now      time.Time
	readonly bool

	names  [][]byte       // of the keys that it uses
	given  int            // how many of names the client declared
	prefix string         // of the keys in the ring
	values []*redis.Value // of the names

	out       outgoing // what the last run has published
	published int      // bytes of all runs
}

// runWithoutKeys runs a script that was given no keys. It returns an error if memory was refused.
func (r *scriptRun) runWithoutKeys(ctx context.Context, w *redis.Reply) error {
	r.run(nil, w, quota.From(ctx))
	err := w.Err()
	if err != nil {
		w.Free()
	}
	return err
}

// change implements [redis.Txn]. As in Redis, a script that raises an error keeps its writes. The writes are undone if
// the script exceeds a limit, or uses keys that have not been read yet.
func (r *scriptRun) change(values []*redis.Value, w *redis.Reply) {
	r.run(values, w, values[0].Memory())
}

// run is change for any number of values. It charges the script to memory, and aborts w if that fails.
func (r *scriptRun) run(values []*redis.Value, w *redis.Reply, memory *quota.Scope) {
	r.names, r.values, r.out.messages = r.names[:r.given:r.given], slices.Clone(values), nil
	for _, v := range values[r.given:] {
		r.names = append(r.names, v.Key()[len(r.prefix):])
	}
	before, call := make([]redis.Snapshot, len(values)), r.call
	for i, v := range values {
		before[i] = v.Snapshot()
	}
	call.Reserve = func(bytes int) error {
		if err := memory.Take(bytes); err != nil {
			w.Abort(err)
		}
		return w.Err()
	}
	inner := redis.Reply{Memory: memory}
	call.Command = func(out []byte, resp int, args [][]byte) []byte {
		inner.Out, inner.RESP3 = out, resp == 3
		if err := r.command(&inner, args); err != nil {
			inner.Fail(err)
		}
		if inner.Err() != nil {
			w.Abort(inner.Err())
		}
		if !inner.Finish(len(out)) && w.Err() == nil && r.door.commands.find(args[0]).Flags&redis.Write != 0 {
			r.values[0].SetErr(collection.ErrTooMuch) // the command cannot be undone by itself, so drop the whole script
		}
		return inner.Out
	}
	var ended bool
	w.Out, ended = r.door.scripts.Run(r.ctx, w.Out, r.program, call)
	more := r.names[len(values):]
	if !w.Reserve(0) || !ended || len(more) > 0 {
		for i, v := range values {
			v.Restore(before[i])
		}
		r.out.messages = nil
	}
	if len(values) > 0 && len(more) > 0 {
		missing := make(missingKeys, len(more))
		for i, name := range more {
			missing[i] = append([]byte(r.prefix), name...)
		}
		values[0].SetErr(missing)
	}
}

// of returns the value of a key. A key that has not been read appears not to exist. The script continues, to reveal
// what other keys it uses, and is then run again.
func (r *scriptRun) of(key []byte) (*redis.Value, error) {
	for i, name := range r.names {
		if bytes.Equal(name, key) {
			return r.values[i], nil
		}
	}
	if names := append(r.names, bytes.Clone(key)); redis.OneTag(names) {
		v := redis.NewValue(r.door.backing(r.ctx, append([]byte(r.prefix), key...)), &node.Result{}, r.now.UnixMilli())
		r.names, r.values = names, append(r.values, v)
		return v, nil
	}
	return nil, redis.ErrCrossSlot
}

// command runs a command that the script has called.
func (r *scriptRun) command(w *redis.Reply, args [][]byte) error {
	cmd, err := r.door.commands.resolve(args)
	switch {
	case err != nil && strings.HasPrefix(err.Error(), "ERR wrong number"):
		return redis.Error("ERR Wrong number of args calling Redis command from script")
	case err != nil:
		return redis.Error("ERR Unknown Redis command called from script")
	case cmd.plan != nil && cmd.Flags&redis.PubSub != 0 && cmd.Flags&redis.NoScript == 0 && !r.readonly:
		return r.publish(w, args)
	case cmd.Flags&redis.NoScript != 0 || cmd.ParseKey == nil && cmd.ParseTxn == nil && cmd.mode&stateless == 0:
		return redis.Error("ERR This Redis command is not allowed from script")
	case r.readonly && (cmd.Flags&redis.Write != 0 || cmd.plan != nil):
		return redis.Error("ERR Write commands are not allowed from read-only scripts.")
	case cmd.Name == "time":
		writeTime(w, r.now)
		return nil
	case cmd.ParseTxn != nil:
		keys, do, err := cmd.ParseTxn(args)
		values := make([]*redis.Value, len(keys))
		for i, key := range keys {
			if err == nil {
				values[i], err = r.of(key)
			}
		}
		if err == nil {
			do(values, w)
		}
		return err
	case cmd.ParseKey == nil:
		s := session{door: r.door, client: r.client, visitor: r.visitor, Reply: *w}
		cmd.serve(r.ctx, &s, args)
		*w = s.Reply
		return nil
	}
	var changes []redis.Change
	var values []*redis.Value
	whole := cmd.EachKey(args, func(args [][]byte) {
		v, failed := r.of(args[0])
		if err == nil {
			err = failed
		}
		if err == nil {
			var do redis.Change
			do, err = cmd.ParseKey(args)
			changes, values = append(changes, do), append(values, v)
		}
	})
	if !whole {
		return redis.WrongArity(cmd.Name)
	}
	if err != nil {
		return err
	}
	all := cmd.Merger(w, len(changes))
	for i, do := range changes {
		at := len(w.Out)
		do(values[i], w)
		all.Add(w, at)
	}
	all.End(w)
	return nil
}
