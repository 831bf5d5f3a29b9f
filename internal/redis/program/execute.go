package program

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"time"

	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/internal/redis/lua"
	"github.com/chordkv/chord/node"
)

// execution is the state of the program that a batch is running. Its slices are reused by the next program.
type execution struct {
	Program
	rights     Rights // nil if everything is allowed
	began      time.Time
	scripts    []*lua.Program // of the script steps, in order
	nextScript int

	step        *Step
	index       int            // of step
	used        []*entry       // by the program
	adds        bool           // the current command only adds to its key
	missesEmpty bool           // the current command treats the empty key as missing
	operands    []*entry       // of the current command
	values      []*redis.Value // of some operands
	key         []byte         // scratch space for a key with its prefix

	replyEnd     int // the length of batch.out at which the current step exceeds ReplyLimit
	hits, misses int
	pageBytes    int // that count against ReadLimit
	listed       int // keys that count against maxListed
	messages     []Message
	published    int // bytes that count against maxPublished
	undeclared   [][]byte
}

// execute runs one program and appends its result to b.out. An error leaves the values unusable.
func (b *batch) execute(encoded []byte) (wrote bool, err error) {
	defer func() {
		b.current.ReadLimit = 0 // the commit reads pages for the whole batch
		if cause := recover(); cause != nil {
			err = b.recovered(cause)
		}
	}()
	if err := b.prepare(encoded); err != nil {
		if _, final := err.(*failure); !final {
			return false, err
		}
		b.out.Append(encodeFailure(err)) // nothing has changed yet, so the batch can continue
		return false, nil
	}
	x, w := &b.current, &b.out
	start, room := len(w.Out), cmp.Or(x.ReplyLimit, MaxReplyBytes)
	w.Out = binary.AppendUvarint(append(w.Out, unmodified), uint64(len(x.Steps)))
	for i := range x.Steps {
		x.step, x.index = &x.Steps[i], i
		b.readAhead()
		w.Out, w.RESP3 = append(w.Out, 0, 0, 0, 0), x.step.RESP3
		from := len(w.Out)
		x.replyEnd, x.missesEmpty = from+room, false
		if err := b.step(w); err != nil {
			return false, err
		}
		b.work = clockWork
		if w.Reserve(0); w.Err() != nil {
			return false, w.Err()
		}
		if room -= len(w.Out) - from; !w.Finish(from) || room < 0 {
			return false, ErrReplyTooLarge
		}
		binary.BigEndian.PutUint32(w.Out[from-4:], uint32(len(w.Out)-from))
	}
	if !w.Reserve(x.published) {
		return false, w.Err()
	}
	w.Out = binary.AppendUvarint(binary.AppendUvarint(w.Out, uint64(x.hits)), uint64(x.misses))
	w.Out = appendMessages(w.Out, x.messages)
	if len(x.undeclared) > 0 {
		w.Out = appendList(w.Out, x.undeclared)
	}
	if len(w.Out)-start > node.MaxProgramBytes {
		return false, ErrReplyTooLarge
	}
	if wrote, err = b.finish(); wrote {
		w.Out[start] = modified
	}
	return wrote, err
}

// prepare decodes a program, and makes the checks that precede its first step. If one of them fails, the error is a
// *failure.
func (b *batch) prepare(encoded []byte) error {
	x := &b.current
	*x = execution{Program: x.Program, scripts: x.scripts[:0], used: x.used[:0], operands: x.operands[:0], values: x.values, key: x.key}
	if err := x.decode(encoded, &b.lists); err != nil {
		return &failure{ErrMalformed, err.Error()}
	}
	x.began = b.clock
	if b.stopped.concerns(len(b.results)) {
		x.began = b.stopped.began
	}
	if len(x.Rights) > 0 {
		if b.cfg.Rights == nil {
			return &failure{ErrDenied, "the owner of the key cannot check permissions"}
		}
		var err error
		if x.rights, err = b.cfg.Rights(x.Rights); err != nil {
			return &failure{ErrDenied, err.Error()}
		}
	}
	for i := range x.Steps {
		if s := &x.Steps[i]; s.Kind == Script {
			p, err := b.findScript(s)
			if err != nil {
				return err
			}
			x.scripts = append(x.scripts, p)
		}
	}
	return b.checkWatched()
}

// checkWatched fails if a watched key was changed before the batch, or by an earlier program of the batch.
func (b *batch) checkWatched() error {
	for _, w := range b.current.Watch {
		if err := checkKey("", w.Key); err != nil && !bytes.HasPrefix(w.Key, []byte(keyspace.DatabasesPrefix)) {
			return &failure{ErrDenied, "a watched key is empty or reserved"}
		}
		if err := b.allowRead(w.Key); err != nil {
			return err
		}
		e, err := b.entry(w.Key)
		if err != nil {
			return err
		}
		if e.modified || e.stored.Found != w.Found || e.stored.Version != w.Version {
			return &failure{ErrChanged, ErrChanged.Error()}
		}
	}
	return nil
}

func (b *batch) allowRead(key []byte) error {
	if rights := b.current.rights; rights != nil {
		if err := rights.AllowRead(key); err != nil {
			return &failure{ErrDenied, err.Error()}
		}
	}
	return nil
}

// finish records which keys the program has modified, and checks that the client may write them.
func (b *batch) finish() (wrote bool, err error) {
	x := &b.current
	for _, e := range x.used {
		changed := e.unmark()
		e.used, e.changed = false, false
		if !changed {
			continue
		}
		if x.rights != nil {
			if err := x.rights.AllowWrite(e.key); err != nil {
				return false, &failure{ErrDenied, err.Error()}
			}
		}
		b.noteWriter(e)
		wrote, e.modified = true, true
		b.resize(e)
	}
	return wrote, nil
}

// noteWriter records that the current program has changed a key. The key's write gets the program's [node.Op.Writer],
// unless another client has changed the key in the same batch.
//
// Deviation: a client with NOLOOP is told of the keys that its own scripts delete. The lock packages of valkey-go and
// rueidis abandon an attempt after 20 ms, delete the key with a script, and then wait for an invalidation. A replicated
// write can take that long, and they would wait forever for a lock that is free.
func (b *batch) noteWriter(e *entry) {
	if b.owner == nil {
		return
	}
	writer := b.owner.Writer(len(b.results))
	shared := e.modified && e.writer != writer
	deletedByScript := len(b.current.scripts) > 0 && (!e.isLoaded() || !e.value.Exists())
	if shared || deletedByScript {
		writer = 0
	}
	e.writer = writer
}

// checkTime fails once the program has run for too long.
func (b *batch) checkTime() error {
	x := &b.current
	if x.Timeout > 0 && b.work >= clockWork {
		b.readClock()
	}
	if b.ctx.Err() != nil || x.Timeout > 0 && b.clock.Sub(x.began) > x.Timeout {
		return ErrTooSlow
	}
	return nil
}

// step runs the current step and writes its reply. An error fails the whole program.
func (b *batch) step(w *redis.Reply) error {
	s := b.current.step
	if s.Kind == Script {
		return b.runScript(w)
	}
	if err := b.checkTime(); err != nil {
		return err
	}
	if s.Kind == Part {
		cmd := commands()[s.Name]
		if s.Name == redis.MemoryUsage.Name {
			cmd = &redis.MemoryUsage
		}
		if cmd == nil || !cmd.AcceptsPart(len(s.Args)) {
			return fmt.Errorf("%w: invalid part of %.32q", ErrMalformed, s.Name)
		}
		return b.outcome(w, b.part(w, cmd, s.Args))
	}
	switch cmd := lookup(s.Args); {
	case cmd == nil:
		if name := lower(s.Args[0], new([maxName]byte)); listsKeys(name) && s.Kind == Command {
			return b.outcome(w, b.list(w, string(name), s.Args))
		}
		return b.outcome(w, redis.UnknownCommand(s.Args))
	case !cmd.Accepts(len(s.Args)):
		return b.outcome(w, redis.WrongArity(cmd.Name))
	case s.Kind == Command:
		return b.outcome(w, b.command(w, cmd, s.Args))
	case cmd.ParseStreamRead != nil:
		return b.outcome(w, b.attemptStream(w, cmd, s))
	case cmd.ParseBlocking == nil:
		return fmt.Errorf("%w: invalid attempt of %s", ErrMalformed, cmd.Name)
	default:
		return b.outcome(w, b.attempt(w, cmd, s))
	}
}
