package resp

import (
	"bytes"
	"errors"
	"strings"
	"sync"
	"time"

	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
)

// Replay is what one key has while the commands of a file change it, without a ring.
type Replay struct{ v value }

// replayed are all commands.
var replayed = sync.OnceValue(func() commands { return newCommands(tables, nil) })

// ErrTooLarge says that a collection is larger than it may be. The key is of no use any more.
var ErrTooLarge = errors.New("the collection is too large")

// ReplayOf returns a key that has a value, or none if that is nil.
func ReplayOf(form node.Form, b []byte) *Replay {
	r := &Replay{}
	r.v.read(&node.Result{Found: b != nil, Form: form, Value: b, Size: len(b)}, 0)
	return r
}

// Do carries out a command on the key, which is its first argument, and returns the reply in RESP2. The key may keep
// the arguments, and has most bytes afterwards at most. Errors are those that clients of Redis get.
func (r *Replay) Do(args [][]byte, most int) ([]byte, error) {
	cmd, err := replayed().resolve(args)
	if err != nil {
		return nil, err
	}
	if cmd.key == nil {
		return nil, errors.New("no command on a key")
	}
	do, err := cmd.key(args[cmd.keys.first:])
	if err != nil {
		return nil, err
	}
	r.v.now, r.v.Sizes = time.Now().UnixMilli(), collection.SizesFor(most)
	var w reply
	if do(&r.v, &w); r.tooLarge(most) {
		return nil, ErrTooLarge
	}
	if text, failed := bytes.CutPrefix(w.out, []byte("-")); failed {
		return nil, failure(strings.TrimSpace(string(text)))
	}
	return w.out, nil
}

// Found reports whether the key has a value.
func (r *Replay) Found() bool { return r.v.found }

// Size is about how many bytes of memory the key takes.
func (r *Replay) Size() int {
	if c := r.v.elements; c != nil {
		return c.Size() + 48*c.Len()
	}
	return r.v.size
}

func (r *Replay) tooLarge(most int) bool { return r.v.elements != nil && r.v.elements.Size() > most }

// Value returns what the key has, nil if that is nothing.
func (r *Replay) Value() []byte {
	op, err := r.v.op()
	if err == nil && op != nil && op.Kind == node.OpPut {
		return op.Value
	}
	return r.v.bytes
}

// Store carries out SUNIONSTORE and its kin on the key, which is the destination. of returns the others.
func (r *Replay) Store(args [][]byte, of func(key []byte) *Replay, most int) error {
	if cmd, err := replayed().resolve(args); err != nil {
		return err
	} else if cmd.group != "set" && cmd.group != "sorted-set" {
		return errors.New("no command that stores")
	}
	r.v.Sizes = collection.SizesFor(most)
	_, err := r.v.store(args, func(key []byte) *value { return &of(key).v })
	if err == nil && r.tooLarge(most) {
		err = ErrTooLarge
	}
	return err
}
