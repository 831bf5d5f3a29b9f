package program

import (
	"bytes"
	"errors"
	"sync"

	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/node"
)

// This file runs one command of package redis, for a step or for a script. If a function here returns a [redis.Error],
// it has changed nothing and that error is the reply. Any other error fails the whole program.

// commands maps lowercase names to commands.
var commands = sync.OnceValue(func() map[string]*redis.Command {
	all := make(map[string]*redis.Command)
	for _, cmd := range redis.Commands() {
		all[cmd.Name] = &cmd
	}
	return all
})

// maxName exceeds the length of every command name.
const maxName = 32

// lower returns a command's name in lower case, or nil if it is too long to be one.
func lower(name []byte, buf *[maxName]byte) []byte {
	if len(name) > maxName {
		return nil
	}
	for i, c := range name {
		if c >= 'A' && c <= 'Z' {
			c |= 0x20
		}
		buf[i] = c
	}
	return buf[:len(name)]
}

// lookup returns the command that args name, or nil.
func lookup(args [][]byte) *redis.Command {
	var buf [maxName]byte
	name := lower(args[0], &buf)
	if string(name) == "memory" && len(args) > 1 && bytes.EqualFold(args[1], []byte("usage")) {
		return &redis.MemoryUsage
	}
	return commands()[string(name)].Select(args)
}

// outcome ends a command that has returned err. It returns the error that fails the program, if there is one.
func (b *batch) outcome(w *redis.Reply, err error) error {
	if err := b.releaseOperands(); err != nil {
		return err
	}
	if _, isReply := errors.AsType[redis.Error](err); isReply {
		w.Fail(err)
		return w.Err()
	} else if err != nil {
		return err
	}
	return w.Err()
}

// releaseOperands ends the use of the values that value has returned. It returns the error that has invalidated one.
func (b *batch) releaseOperands() error {
	x := &b.current
	operands := x.operands
	x.operands = operands[:0]
	for _, e := range operands {
		if err := e.value.Err(); err != nil {
			return err
		}
	}
	if len(b.entries) > manyKeys {
		for _, e := range operands {
			b.shed(e)
		}
	}
	return nil
}

// value returns the value of a key in the step's database.
func (b *batch) value(name []byte) (*redis.Value, error) {
	x := &b.current
	if len(name) == 0 && x.missesEmpty {
		return redis.NewValue(redis.Backing{Sizes: b.backing.Sizes, Memory: b.memory}, new(node.Result), b.now.UnixMilli()), nil
	}
	if err := b.admit(name); err != nil {
		return nil, err
	}
	e, err := b.entry(x.key)
	if err != nil {
		if b.script.running && b.script.anchor == nil && errors.Is(err, node.ErrApart) {
			err = redis.ErrCrossSlot
		}
		return nil, err
	}
	if b.script.running && b.script.anchor == nil {
		b.script.anchor = e.key[len(x.step.Prefix):]
	}
	if x.step.Tracked {
		b.noteUse(e.key[len(x.step.Prefix):])
	}
	if !e.used && b.reserved(e) {
		return nil, ErrReserved
	}
	if !e.used {
		e.used, x.used = true, append(x.used, e)
	}
	if !e.marked {
		e.marked, e.mark = true, e.value.Mark()
	}
	e.value.SetStreamNodeEntries(x.StreamNodeEntries)
	x.operands = append(x.operands, e)
	return &e.value, nil
}

// reserved reports whether the program must let blocked clients go first; see [Program.Yields].
func (b *batch) reserved(e *entry) bool {
	x, form := &b.current, e.value.Form()
	pops := x.Yields && !x.adds && x.step.Kind != Check && e.value.Exists() && (form == node.List || form == node.SortedSet)
	return pops && b.cfg.Reserved != nil && b.cfg.Reserved(e.key, x.step.Ticket, b.now)
}

// admit checks that the step may use a key, and leaves that key with its prefix in b.current.key.
func (b *batch) admit(name []byte) error {
	x := &b.current
	if err := checkKey(x.step.Prefix, name); err != nil {
		return err
	}
	if !singleShard(x.step.Prefix) && !b.script.admits(name) {
		return redis.ErrCrossSlot
	}
	x.key = append(append(x.key[:0], x.step.Prefix...), name...)
	return b.allowRead(x.key)
}

// values is value for several keys. The result is valid until the next call, or until the command ends.
func (b *batch) values(names ...[]byte) ([]*redis.Value, error) {
	x := &b.current
	x.values = x.values[:0]
	for _, name := range names {
		v, err := b.value(name)
		if err != nil {
			return nil, err
		}
		x.values = append(x.values, v)
	}
	return x.values, nil
}

// command runs a command whose number of arguments is valid.
func (b *batch) command(w *redis.Reply, cmd *redis.Command, args [][]byte) error {
	b.current.missesEmpty = cmd.MissesEmptyKey()
	switch {
	case cmd.ParseTxn != nil:
		keys, do, err := cmd.ParseTxn(args)
		if err != nil {
			return err
		}
		values, err := b.values(keys...)
		if err == nil {
			do(values, w)
		}
		return err
	case cmd.ParseQuery != nil:
		keys, query, err := cmd.ParseQuery(args)
		if err != nil {
			return err
		}
		values, err := b.values(keys...)
		if err != nil {
			return err
		}
		if err := query(values, w); err != nil {
			return err
		}
		if cmd.Cache != nil && len(values) == 1 && b.mayWrite(values[0]) {
			cmd.Cache(values[0])
		}
		return nil
	case cmd.ParseBlocking != nil:
		return b.popFirst(w, cmd, args)
	case cmd.SingleKey():
		return b.part(w, cmd, args[cmd.Keys.First:])
	}
	return b.eachKey(w, cmd, args)
}

// mayWrite reports whether the current step is allowed to modify a value.
func (b *batch) mayWrite(v *redis.Value) bool {
	x := &b.current
	return !x.step.ReadOnly && (x.rights == nil || x.rights.AllowWrite(v.Key()) == nil)
}

// part runs a command's ParseKey on the arguments for one key.
func (b *batch) part(w *redis.Reply, cmd *redis.Command, args [][]byte) error {
	do, err := cmd.ParseKey(args)
	if err != nil {
		return err
	}
	b.current.adds = cmd.Flags&redis.DenyOOM != 0
	v, err := b.value(args[0])
	b.current.adds = false
	if err != nil {
		return err
	}
	b.count(cmd, v)
	do(v, w)
	return nil
}

// eachKey runs a command that treats several keys separately, and combines the replies.
func (b *batch) eachKey(w *redis.Reply, cmd *redis.Command, args [][]byte) (err error) {
	names, changes := make([][]byte, 0, 4), make([]redis.Change, 0, 4)
	if !cmd.EachKey(args, func(args [][]byte) {
		if err == nil {
			var do redis.Change
			do, err = cmd.ParseKey(args)
			names, changes = append(names, args[0]), append(changes, do)
		}
	}) {
		return redis.WrongArity(cmd.Name)
	}
	if err != nil {
		return err
	}
	// All names are checked first, because a command that replies with an error must change nothing. The values are
	// then used one at a time, so that those of deleted keys can be shed.
	checked := names
	if b.current.missesEmpty {
		checked = redis.WithoutEmpty(names)
	}
	for i, name := range checked {
		if i == 0 { // this fixes the hash tag of a script that has none yet
			_, err = b.value(name)
		} else {
			err = b.admit(name)
		}
		if err != nil {
			return err
		}
	}
	all := cmd.Merger(w, len(changes))
	for i, do := range changes {
		v, err := b.value(names[i])
		if err != nil {
			return err
		}
		at := len(w.Out)
		b.count(cmd, v)
		do(v, w)
		all.Add(w, at)
		if cmd.Name == "mget" && !b.script.running && len(w.Out) > b.current.replyEnd { // the rest would be read in vain
			return ErrReplyTooLarge
		}
		if err := b.releaseOperands(); err != nil {
			return err
		}
	}
	all.End(w)
	return nil
}

// count records whether a read-only command has found its key.
func (b *batch) count(cmd *redis.Command, v *redis.Value) {
	switch {
	case cmd.Flags&redis.ReadOnly == 0 || b.script.running:
	case v.Exists():
		b.current.hits++
	default:
		b.current.misses++
	}
}

// popFirst pops from the first of a command's keys that has an element, without waiting.
func (b *batch) popFirst(w *redis.Reply, cmd *redis.Command, args [][]byte) error {
	pop, err := cmd.ParseBlocking(args[cmd.Keys.First:])
	if err != nil {
		return err
	}
	values, err := b.values(pop.Keys...)
	if err != nil {
		return err
	}
	from := len(w.Out)
	for i, v := range values {
		if pop.Take(pop.Keys[i])(v, w); len(w.Out) > from {
			return nil
		}
	}
	w.NullArray()
	return nil
}

// attempt runs an [Attempt] or a [Check].
func (b *batch) attempt(w *redis.Reply, cmd *redis.Command, s *Step) error {
	pop, err := cmd.ParseBlocking(s.Args[cmd.Keys.First:])
	if err != nil {
		return err
	}
	from := len(w.Out)
	for _, key := range s.Keys {
		v, err := b.value(key)
		if err != nil {
			return err
		}
		elements, err := pop.Len(v)
		if err != nil {
			return err
		}
		if s.Kind == Check {
			elements = 0
		}
		if len(s.Ticket) > 0 && b.cfg.Turn != nil && !b.cfg.Turn(v.Key(), s.Ticket, elements, b.now) || elements == 0 {
			continue
		}
		if pop.Move == nil {
			pop.Take(key)(v, w)
		} else if to, err := b.value(pop.Destination); err != nil {
			return err
		} else {
			pop.Move([]*redis.Value{v, to}, w)
		}
		if len(w.Out) > from {
			break
		}
	}
	return nil
}
