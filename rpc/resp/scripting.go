package resp

import (
	"bytes"
	"context"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/chordkv/chord/internal/redis/lua"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
)

var scriptCommands = []command{
	{name: "eval", syntax: "script numkeys [key [key ...]] [arg [arg ...]]", arity: -3, flags: noscript | movable, group: "scripting", since: "2.6.0", plan: eval, differs: tagDiffers},
	{name: "evalsha", syntax: "sha1 numkeys [key [key ...]] [arg [arg ...]]", arity: -3, flags: noscript | movable, group: "scripting", since: "2.6.0", plan: evalSum, differs: "each process of the ring has its own scripts"},
	{name: "eval_ro", syntax: "script numkeys [key [key ...]] [arg [arg ...]]", arity: -3, flags: noscript | readonly | movable, group: "scripting", since: "7.0.0", plan: eval, differs: tagDiffers},
	{name: "evalsha_ro", syntax: "sha1 numkeys [key [key ...]] [arg [arg ...]]", arity: -3, flags: noscript | readonly | movable, group: "scripting", since: "7.0.0", plan: evalSum, differs: "each process of the ring has its own scripts"},
	{
		name: "script", arity: -2, group: "scripting", since: "2.6.0",
		sub: []command{
			{name: "script|load", syntax: "script", arity: 3, flags: noscript, group: "scripting", since: "2.6.0", serve: loadScript, differs: "each process of the ring has its own scripts"},
			{name: "script|exists", syntax: "sha1 [sha1 ...]", arity: -3, flags: noscript, group: "scripting", since: "2.6.0", serve: scriptsExist},
			{name: "script|flush", syntax: "[ASYNC | SYNC]", arity: -2, flags: noscript, group: "scripting", since: "2.6.0", serve: flushScripts},
			{name: "script|kill", arity: 2, flags: noscript, group: "scripting", since: "2.6.0", serve: killScript, differs: "scripts end by themselves after some 0.3 s"},
		},
	},
}

func loadScript(_ context.Context, s *session, args [][]byte) {
	p, err := s.door.scripts.Load(args[2])
	if err != nil {
		s.fail(failure("ERR " + err.Error()))
		return
	}
	s.text(p.Sum)
}

func scriptsExist(_ context.Context, s *session, args [][]byte) {
	s.array(len(args) - 2)
	for _, sum := range args[2:] {
		s.boolean(s.door.scripts.Find(strings.ToLower(string(sum))) != nil)
	}
}

func flushScripts(_ context.Context, s *session, args [][]byte) {
	if len(args) > 3 || len(args) == 3 && !bytes.EqualFold(args[2], []byte("sync")) && !bytes.EqualFold(args[2], []byte("async")) {
		s.fail(failure("ERR SCRIPT FLUSH only support SYNC|ASYNC option"))
		return
	}
	s.door.scripts.Flush()
	s.ok()
}

func killScript(_ context.Context, s *session, _ [][]byte) {
	s.fail(failure("NOTBUSY No scripts in execution right now."))
}

func eval(ctx context.Context, s *session, args [][]byte) {
	s.run(ctx, args, func(source []byte) (*lua.Program, error) {
		p, err := s.door.scripts.Load(source)
		if err != nil {
			err = failure("ERR " + err.Error())
		}
		return p, err
	})
}

func evalSum(ctx context.Context, s *session, args [][]byte) {
	const unknown failure = "NOSCRIPT No matching script. Please use EVAL."
	if len(args[1]) != 40 { // before the number of keys is looked at
		s.pipeline.refuse(unknown)
		return
	}
	s.run(ctx, args, func(sum []byte) (*lua.Program, error) {
		if p := s.door.scripts.Find(strings.ToLower(string(sum))); p != nil {
			return p, nil
		}
		return nil, unknown
	})
}

// run puts a script into the pipeline: as a change of its key, if it has one.
func (s *session) run(ctx context.Context, args [][]byte, find func([]byte) (*lua.Program, error)) {
	keys, rest, err := scriptKeys(args)
	var p *lua.Program
	if err == nil {
		p, err = find(args[1])
	}
	if err == nil && len(keys) > 1 && !oneTag(keys) {
		err = errCrossSlot
	}
	if err != nil {
		s.pipeline.refuse(err)
		return
	}
	cmd := s.door.commands.find(args[0])
	r := &scriptRun{
		names: copied(keys), given: len(keys), prefix: s.prefix(), ctx: ctx, door: s.door, client: s.client, visitor: s.visitor, program: p, now: time.Now(), readonly: p.ReadOnly || cmd.flags&readonly != 0,
		call: lua.Call{Args: copied(rest), Seed: rand.Uint32(), RESP: 2},
	}
	if r.call.Keys = r.names; s.v3 {
		r.call.RESP = 3
	}
	switch {
	case len(keys) == 1 && s.door.stays(p):
		s.pipeline.change(s, cmd, r.names[0], func(v *value, w *reply) { without(r.change, []*value{v}, w) }, &r.out)
		return
	case len(keys) == 0:
		w := reply{v3: s.v3}
		if r.change(nil, &w); len(r.names) == 0 {
			s.pipeline.calls = append(s.pipeline.calls, call{said: w.out, out: &r.out})
			return
		}
		r.given = len(r.names)
	}
	s.pipeline.changeSeveral(ctx, s, cmd, r.names, r.change, &r.out)
}

// stays reports whether a script that is given one key uses no other, as far as can be seen. If so, it can be carried
// out together with what others do to the key.
func (d *Door) stays(p *lua.Program) bool {
	return p.Plain && !slices.ContainsFunc(p.Commands, func(name string) bool {
		cmd := d.commands.find([]byte(name))
		return cmd != nil && (cmd.key == nil || cmd.join != single || cmd.counted > 0)
	})
}

// scriptKeys takes the arguments of a script apart.
func scriptKeys(args [][]byte) (keys, rest [][]byte, err error) {
	n, ok := parseInt(args[2])
	switch rest = args[3:]; {
	case !ok:
		return nil, nil, errInteger
	case n < 0:
		return nil, nil, failure("ERR Number of keys can't be negative")
	case n > int64(len(rest)):
		return nil, nil, failure("ERR Number of keys can't be greater than number of args")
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

// scriptRun is a script that changes its keys. If it is run again, because the key has changed meanwhile, its clock and
// its random numbers are the same.
type scriptRun struct {
	ctx      context.Context
	door     *Door
	client   *client
	visitor  *door.Visitor
	program  *lua.Program
	call     lua.Call
	now      time.Time
	readonly bool

	names  [][]byte // of the keys that it uses
	given  int      // how many of them come with it: it may use more
	prefix string   // of the keys in the ring
	values []*value // of the names

	out       outgoing // what the last run has published
	published int      // bytes of all runs
}

// change implements several. A script that fails keeps what it has written, as in Redis; one that takes too much does
// not, nor does one that has used keys whose values are not here yet.
func (r *scriptRun) change(values []*value, w *reply) {
	r.names, r.values, r.out.messages = r.names[:r.given:r.given], slices.Clone(values), nil
	for _, v := range values[r.given:] {
		r.names = append(r.names, v.key[len(r.prefix):])
	}
	before, call := make([]value, len(values)), r.call
	for i, v := range values {
		if before[i] = *v; v.elements != nil {
			before[i].elements = v.elements.Clone()
		}
	}
	call.Command = func(out []byte, resp int, args [][]byte) []byte {
		inner := reply{out: out, v3: resp == 3}
		if err := r.command(&inner, args); err != nil {
			inner.fail(err)
		}
		return inner.out
	}
	var ended bool
	w.out, ended = r.door.scripts.Run(r.ctx, w.out, r.program, call)
	more := r.names[len(values):]
	if !ended || len(more) > 0 {
		for i, v := range values {
			*v = before[i]
		}
		r.out.messages = nil
	}
	if len(values) > 0 && len(more) > 0 {
		missing := make(missingKeys, len(more))
		for i, name := range more {
			missing[i] = append([]byte(r.prefix), name...)
		}
		values[0].err = missing
	}
}

// of returns what a key has. One that is used for the first time seems to have nothing: the script goes on, to show
// what else it uses, and is then run again.
func (r *scriptRun) of(key []byte) (*value, error) {
	for i, name := range r.names {
		if bytes.Equal(name, key) {
			return r.values[i], nil
		}
	}
	if names := append(r.names, bytes.Clone(key)); oneTag(names) {
		v := &value{home: r.door.home(r.ctx, append([]byte(r.prefix), key...))}
		v.read(&node.Result{}, r.now.UnixMilli())
		r.names, r.values = names, append(r.values, v)
		return v, nil
	}
	return nil, errCrossSlot
}

// command carries out a command of the script.
func (r *scriptRun) command(w *reply, args [][]byte) error {
	cmd, err := r.door.commands.resolve(args)
	switch {
	case err != nil && strings.HasPrefix(err.Error(), "ERR wrong number"):
		return failure("ERR Wrong number of args calling Redis command from script")
	case err != nil:
		return failure("ERR Unknown Redis command called from script")
	case cmd.plan != nil && cmd.flags&pubsub != 0 && cmd.flags&noscript == 0 && !r.readonly:
		return r.publish(w, args)
	case cmd.flags&noscript != 0 || cmd.key == nil && cmd.several == nil && cmd.flags&aside == 0:
		return failure("ERR This Redis command is not allowed from script")
	case r.readonly && (cmd.flags&write != 0 || cmd.plan != nil):
		return failure("ERR Write commands are not allowed from read-only scripts.")
	case cmd.name == "time":
		w.time(r.now)
		return nil
	case cmd.several != nil:
		keys, do, err := cmd.several(args)
		values := make([]*value, len(keys))
		for i, key := range keys {
			if err == nil {
				values[i], err = r.of(key)
			}
		}
		if err == nil {
			do(values, w)
		}
		return err
	case cmd.key == nil:
		s := session{door: r.door, client: r.client, visitor: r.visitor, reply: *w}
		cmd.serve(r.ctx, &s, args)
		*w = s.reply
		return nil
	}
	var changes []change
	var values []*value
	whole := cmd.each(args, func(args [][]byte) {
		v, failed := r.of(args[0])
		if err == nil {
			err = failed
		}
		if err == nil {
			var do change
			do, err = cmd.key(args)
			changes, values = append(changes, do), append(values, v)
		}
	})
	if !whole {
		return wrongNumber(cmd.name)
	}
	if err != nil {
		return err
	}
	all := joined{how: cmd.join, keys: len(changes), from: len(w.out)}
	all.begin(w)
	for i, do := range changes {
		at := len(w.out)
		do(values[i], w)
		all.add(w, at)
	}
	all.end(w)
	return nil
}
