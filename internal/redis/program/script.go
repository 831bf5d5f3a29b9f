package program

import (
	"cmp"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/internal/redis/lua"
	"github.com/chordkv/chord/internal/redis/quota"
)

// script is the state of the script that a batch is running.
type script struct {
	running bool
	anchor  []byte      // the first key that it declares or uses; all others must have the same hash tag
	reply   redis.Reply // to the command that it has called
	err     error       // fails the whole program
	cause   any         // of a panic of the tag, which must pass through the interpreter
	call    lua.Call    // with the callbacks, which all scripts of the batch share

	reserved int // bytes of memory to return when it ends

	wrote, exempt bool // see scriptWrote

	known map[string]bool // for Step.Tracked: the keys that it has declared or reported; nil until it uses a key
}

// admits reports whether a command may use a key, as far as scripts are concerned.
func (s *script) admits(name []byte) bool {
	return !s.running || s.anchor == nil || redis.OneTag([][]byte{s.anchor, name})
}

// errScriptStopped means that a script has exceeded its limit on steps or memory. Its writes must be undone, but the
// other steps of its program still take effect. The batch therefore runs again, and skips that script.
var errScriptStopped = errors.New("a script was stopped")

// stoppedScripts remembers the scripts of one program that have exceeded a limit.
type stoppedScripts struct {
	program int            // the position in the batch
	began   time.Time      // when the program first ran
	replies map[int][]byte // by step
}

func (s *stoppedScripts) concerns(program int) bool { return s.replies != nil && s.program == program }

// findScript returns the compiled script of a step. An error is a *failure.
func (b *batch) findScript(s *Step) (*lua.Program, error) {
	if p := b.cfg.Scripts.Find(s.Name); p != nil {
		return p, nil
	}
	if s.Source == nil {
		return nil, &failure{ErrNoSource, ErrNoSource.Error()}
	}
	p, err := lua.LoadUntil(b.ctx, b.cfg.Scripts, b, s.Source, false)
	switch {
	case errors.Is(err, lua.ErrBusy):
		return nil, &failure{ErrTooSlow, err.Error()}
	case lua.TooLarge(err): // the sender has more memory
		return nil, &failure{quota.ErrTooLarge, err.Error()}
	case err != nil: // the sender has compiled the same source, so it must run a different release
		return nil, &failure{ErrMalformed, err.Error()}
	}
	return p, nil
}

// runScript runs the current step, which is a script. As in Redis, a script that raises an error keeps its writes.
func (b *batch) runScript(w *redis.Reply) error {
	x, sc, position := &b.current, &b.script, len(b.results)
	s, p := x.step, x.scripts[x.nextScript]
	x.nextScript++
	if reply := b.stopped.replies[x.index]; reply != nil && b.stopped.concerns(position) {
		w.Append(reply)
		return nil
	}
	if err := b.checkTime(); err != nil {
		return err
	}
	if err := b.checkDeclared(s); err != nil {
		return b.outcome(w, err)
	}
	if sc.call.Command == nil {
		sc.call = lua.Call{Command: b.call, Reserve: b.reserve, Stop: func() error { return sc.err }}
	}
	sc.call.Keys, sc.call.Args, sc.call.Seed, sc.call.RESP = s.Keys, s.Args, s.Seed, 2
	if s.RESP3 {
		sc.call.RESP = 3
	}
	sc.anchor, sc.err, sc.known = nil, nil, nil
	if keys := redis.WithoutEmpty(s.Keys); len(keys) > 0 {
		sc.anchor = keys[0]
	}
	s.ReadOnly = s.ReadOnly || p.ReadOnly
	sc.wrote, sc.exempt = false, p.AllowOOM
	sc.reply = redis.Reply{Memory: b.memory}

	from, ended := len(w.Out), false
	sc.running = true
	w.Out, ended = lua.RunUntil(b.ctx, b.cfg.Scripts, b, w.Out, p, sc.call)
	sc.running = false
	sc.reply.Free()
	b.memory.Return(sc.reserved)
	sc.reserved = 0

	switch {
	case sc.cause != nil:
		panic(sc.cause)
	case sc.err != nil:
		return sc.err
	case ended:
		return nil
	case b.ctx.Err() != nil, b.TimeLeft() <= 0:
		return ErrTooSlow
	}
	if !b.stopped.concerns(position) {
		b.stopped = stoppedScripts{program: position, began: x.began, replies: make(map[int][]byte)}
	}
	b.stopped.replies[x.index] = slices.Clone(w.Out[from:])
	return errScriptStopped
}

// maxReplyMargin is the most time that a script leaves for its reply, so that the client learns its outcome.
const maxReplyMargin = 250 * time.Millisecond

// TimeLeft implements [lua.Deadline].
func (b *batch) TimeLeft() time.Duration {
	x, left := &b.current, lua.Forever
	if x.Timeout > 0 {
		used := b.tag.Now().Sub(x.began)
		if b.owner != nil {
			used = b.owner.Age(len(b.results)) // the client has also waited for the queue, and for earlier attempts
		}
		left = x.Timeout - min(x.Timeout/8, maxReplyMargin) - used
	}
	if deadline, ok := b.ctx.Deadline(); ok {
		left = min(left, time.Until(deadline))
	}
	return left
}

// checkDeclared checks the keys that a script declares. They are read only if the script uses them.
func (b *batch) checkDeclared(s *Step) error {
	x := &b.current
	keys := redis.WithoutEmpty(s.Keys)
	for _, name := range keys {
		if err := checkKey(s.Prefix, name); err != nil {
			return err
		}
		x.key = append(append(x.key[:0], s.Prefix...), name...)
		if err := b.allowRead(x.key); err != nil {
			return err
		}
	}
	if len(keys) > 1 && !singleShard(s.Prefix) && !redis.OneTag(keys) {
		return redis.ErrCrossSlot
	}
	return nil
}

// noteUse adds a key of the running script to [Result.Undeclared], if it belongs there. It keeps name.
func (b *batch) noteUse(name []byte) {
	x, sc := &b.current, &b.script
	if sc.known == nil {
		sc.known = make(map[string]bool)
		for _, declared := range x.step.Keys {
			sc.known[string(declared)] = true
		}
	}
	if !sc.known[string(name)] && len(x.undeclared) < MaxUndeclared {
		sc.known[string(name)] = true
		x.undeclared = append(x.undeclared, name)
	}
}

// reserve implements [lua.Call.Reserve].
func (b *batch) reserve(bytes int) error {
	sc := &b.script
	err := b.memory.Take(bytes)
	if err == nil {
		sc.reserved += bytes
	}
	sc.err = cmp.Or(sc.err, err)
	return err
}

// call implements [lua.Command]. It recovers panics itself, because the script could catch them with pcall and
// continue on values that are only partly changed.
func (b *batch) call(out []byte, resp int, args [][]byte) (reply []byte) {
	sc := &b.script
	defer func() {
		if cause := recover(); cause != nil && b.waiting {
			sc.err, sc.cause = ErrPanic, cause
		} else if cause != nil {
			sc.err = b.recovered(cause)
		}
	}()
	if sc.err = cmp.Or(sc.err, b.checkTime()); sc.err != nil {
		return out
	}
	w, cmd := &sc.reply, lookup(args)
	b.countWork(cmd, args)
	w.Out, w.RESP3 = out, resp == 3
	var err error
	switch {
	case cmd == nil:
		err = b.callWithoutKeys(w, args)
	case !cmd.Accepts(len(args)):
		err = ErrArity
	case cmd.Flags&redis.NoScript != 0:
		err = ErrNotAllowed
	case cmd.Flags&redis.Write != 0 && b.current.step.ReadOnly:
		err = errReadOnly
	default:
		if cmd.Flags&redis.Write != 0 {
			sc.keep(args)
		}
		err = b.command(w, cmd, args)
		if err == nil && cmd.Flags&redis.Write != 0 {
			b.scriptWrote()
		}
	}
	sc.err = b.outcome(w, err)
	if !w.Finish(len(out)) && sc.err == nil && cmd != nil && cmd.Flags&redis.Write != 0 {
		sc.err = collection.ErrTooMuch // the command cannot be undone by itself
	}
	return w.Out
}

// keep keeps the arguments of a command charged after the script has ended, because a value may refer to them.
func (s *script) keep(args [][]byte) {
	for _, arg := range args {
		s.reserved -= min(s.reserved, len(arg))
	}
}

const errReadOnly redis.Error = "ERR Write commands are not allowed from read-only scripts."

// callWithoutKeys runs a command that a script calls and that package redis does not have.
func (b *batch) callWithoutKeys(w *redis.Reply, args [][]byte) error {
	var buf [maxName]byte
	switch name := lower(args[0], &buf); string(name) {
	case "time":
		if len(args) != 1 {
			return ErrArity
		}
		w.Array(2)
		w.Text(strconv.FormatInt(b.now.Unix(), 10))
		w.Text(strconv.Itoa(b.now.Nanosecond() / 1000))
	case "ping":
		switch len(args) {
		case 1:
			w.Status("PONG")
		case 2:
			w.Bulk(args[1])
		default:
			return redis.WrongArity("ping")
		}
	case "echo":
		if len(args) != 2 {
			return ErrArity
		}
		w.Bulk(args[1])
	case "publish", "spublish":
		if len(args) != 3 {
			return ErrArity
		}
		return b.publish(w, Message{Channel: args[1], Text: args[2], Shard: name[0] == 's', Step: b.current.index})
	default:
		if listsKeys(name) {
			return b.list(w, string(name), args)
		}
		if b.cfg.Command == nil {
			return ErrUnknownCommand
		}
		b.cfg.Scripts.Pause() // the command may ask other servers
		defer b.cfg.Scripts.Resume()
		if err := b.cfg.Command(w, b.current.rights, b.current.step.Prefix, args); err != nil {
			w.Fail(err)
		}
	}
	return nil
}

// Limits on what scripts publish.
const (
	maxChannel   = 1024     // bytes of a channel's name
	maxPublished = 32 << 20 // bytes for each program
	messageBytes = 100      // what a message counts besides its channel and text
)

// publish records a message, which the sender of the program delivers after the commit.
func (b *batch) publish(w *redis.Reply, m Message) error {
	x := &b.current
	if x.step.ReadOnly {
		return errReadOnly
	}
	if x.rights != nil {
		if err := x.rights.AllowPublish(m.Channel); err != nil {
			return redis.Error("NOPERM " + err.Error())
		}
	}
	size := len(m.Channel) + len(m.Text) + messageBytes
	switch {
	case len(m.Channel) > maxChannel:
		return redis.Error("ERR the channel name is longer than 1,024 bytes")
	case len(m.Text) > b.backing.Sizes.Most: // it would not fit in an RPC
		return redis.ErrStringTooLong
	case x.published+size > maxPublished:
		return redis.Error("ERR the script has published more than 32 MiB")
	}
	b.script.keep([][]byte{m.Channel, m.Text})
	x.published, x.messages = x.published+size, append(x.messages, m)
	receivers := 0
	if b.cfg.Receivers != nil {
		receivers = b.cfg.Receivers(m)
	}
	w.Integer(int64(receivers))
	return nil
}
