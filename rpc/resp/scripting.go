package resp

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/internal/redis/lua"
	"github.com/chordkv/chord/internal/redis/program"
	"github.com/chordkv/chord/internal/redis/quota"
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
			Differs: redis.NeedsOneTag,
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
			Differs: redis.NeedsOneTag,
		},
		plan: evalSum,
	},
	{
		spec: spec{Name: "script", Arity: -2, Group: "scripting", Since: "2.6.0"},
		sub: []command{
			{
				spec: spec{
					Name: "script|load", Syntax: "script", Arity: 3, Flags: redis.NoScript, Group: "scripting", Since: "2.6.0",
				},
				serve: loadScript,
			},
			{
				spec:  spec{Name: "script|exists", Syntax: "sha1 [sha1 ...]", Arity: -3, Flags: redis.NoScript, Group: "scripting", Since: "2.6.0"},
				serve: scriptsExist,
			},
			{
				spec: spec{
					Name: "script|flush", Syntax: "[ASYNC | SYNC]", Arity: -2, Flags: redis.NoScript, Group: "scripting", Since: "2.6.0",
					Differs: "skips unreachable servers, and a script that is in use may survive. In an encrypted ring, it requires write access to all keys",
				},
				serve: flushScripts,
			},
			{
				spec: spec{
					Name: "script|kill", Arity: 2, Flags: redis.NoScript, Group: "scripting", Since: "2.6.0",
					Differs: "has no effect, because Chord stops every script automatically at its limit on steps or at the command's timeout",
				},
				serve: killScript,
			},
		},
	},
}

// compile returns a script from the cache, or compiles and caches it; see lua.LoadUntil. An error is the reply. An event
// loop has to compile only if the script was evicted just after takesAsync had found it.
func (s *session) compile(ctx context.Context, source []byte, pinned bool) (p *lua.Program, isNew bool, err error) {
	if p := lua.BySource(s.door.scripts, source, pinned); p != nil {
		return p, false, nil
	}
	if door.Expired(ctx) { // the compiler cannot be interrupted, and a transaction can contain many long scripts
		return nil, false, errSlow
	}
	p, err = lua.LoadUntil(ctx, s.door.scripts, lua.NoDeadline{}, source, pinned)
	if errors.Is(err, lua.ErrBusy) {
		return nil, false, errSlow
	}
	if err != nil {
		return nil, false, failureOf(err)
	}
	return p, true, nil
}

func loadScript(ctx context.Context, s *session, args [][]byte) {
	p, _, err := s.compile(ctx, args[2], true)
	if err != nil {
		s.Fail(err)
		return
	}
	s.Text(p.Sum)
}

// scriptsExist fetches the scripts that only other servers have, because the client is about to run them.
func scriptsExist(ctx context.Context, s *session, args [][]byte) {
	s.Array(len(args) - 2)
	for _, digest := range args[2:] {
		_, _, err := s.findScript(ctx, digest)
		s.Bool(err == nil)
	}
}

func flushScripts(ctx context.Context, s *session, args [][]byte) {
	if len(args) > 3 || len(args) == 3 && !bytes.EqualFold(args[2], []byte("sync")) && !bytes.EqualFold(args[2], []byte("async")) {
		s.Fail(redis.Error("ERR SCRIPT FLUSH only support SYNC|ASYNC option"))
		return
	}
	if rights := s.visitor.Rights(); rights != nil && !rights.WritesAll() {
		s.Fail(redis.Error("NOPERM the script cache is shared by all clients, so flushing it requires write access to all keys"))
		return
	}
	if s.door.ringScripts != nil {
		s.scriptSearch(ctx).Flush(ctx)
	}
	s.door.scripts.Flush() // even if the search has no time left
	s.OK()
}

func killScript(_ context.Context, s *session, _ [][]byte) {
	s.Fail(redis.Error("NOTBUSY No scripts in execution right now."))
}

func eval(ctx context.Context, s *session, args [][]byte) {
	s.run(ctx, args, func(source []byte) (*lua.Program, bool, error) { return s.compile(ctx, source, false) })
}

func evalSum(ctx context.Context, s *session, args [][]byte) {
	if len(args[1]) != lua.DigestBytes { // before the number of keys is looked at
		s.pipeline.addError(errNoScript)
		return
	}
	s.run(ctx, args, func(digest []byte) (*lua.Program, bool, error) { return s.findScript(ctx, digest) })
}

// run adds a script to the pipeline. find returns the script, and whether this server has just compiled it.
func (s *session) run(ctx context.Context, args [][]byte, find func([]byte) (*lua.Program, bool, error)) {
	keys, rest, err := scriptKeys(args)
	var p *lua.Program
	var isNew bool
	if err == nil {
		p, isNew, err = find(args[1])
	}
	if err != nil {
		s.pipeline.addError(err)
		return
	}
	cmd := s.door.commands.find(args[0])
	readOnly := p.ReadOnly || cmd.Flags&redis.ReadOnly != 0
	whole := wholeCommand{readOnly: readOnly, Step: program.Step{
		Kind: program.Script, Name: p.Sum, Source: p.Source, ReadOnly: readOnly, Seed: rand.Uint32(),
		Keys: s.pipeline.keep(keys), Args: s.pipeline.keep(rest), Tracked: s.tracker.tracksReads(),
	}}
	whole.source, whole.sendSource = p.Source, isNew && len(p.Source) <= shortScript
	if keys = redis.WithoutEmpty(keys); len(keys) == 0 {
		key := s.probe(ctx, whole.Step)
		if key == nil {
			return
		}
		if s.tracker != nil {
			s.tracker.Use(s.db, key, !readOnly)
		}
		keys = [][]byte{key[len(s.prefix()):]} // empty if the script lists keys
	} else if err := s.checkAtomic(ctx, keys); err != nil {
		s.pipeline.addError(err)
		return
	}
	s.pipeline.addWhole(s, cmd, keys, whole)
}

// probe runs a script without declared keys on this server, until the script uses a key. It returns that key, which
// determines the owner. If the script ends first, probe adds its reply to the pipeline and returns nil.
func (s *session) probe(ctx context.Context, script program.Step) (key []byte) {
	script.RESP3, script.Prefix = s.RESP3, s.prefix()
	p := program.Program{Rights: s.encodedRights(), Steps: []program.Step{script}}
	var encoded []byte
	err := quota.Do(ctx, func(ctx context.Context) (err error) {
		key, encoded, err = s.door.local.Probe(ctx, p.Encode(), time.Now())
		return err
	})
	if err == nil && key != nil {
		return key
	}
	var result program.Result
	if err == nil {
		result, err = decodeResult(encoded, 1)
	}
	if err != nil {
		s.pipeline.addError(failureOf(err))
		return nil
	}
	s.Memory.Force(len(encoded)) // the attempt had this memory, and has released it
	s.pipeline.addReply(result.Replies[0], &outgoing{messages: messagesOf(&result, 0)})
	return nil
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
