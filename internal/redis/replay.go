package redis

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
)

// Replay holds one key in memory while commands are applied to it, without a ring. Importers use it to compute the
// result of an append-only file.
type Replay struct {
	// StreamTime is the time of stream commands, which store it in IDs and consumer groups. The default is the current time.
	StreamTime time.Time

	v Value
}

// commandsByName indexes [Commands].
var commandsByName = sync.OnceValue(func() map[string]*Command {
	index := make(map[string]*Command)
	for _, cmd := range Commands() {
		index[cmd.Name] = &cmd
	}
	return index
})

// resolve returns the command that args name, and checks the number of arguments.
func resolve(args [][]byte) (*Command, error) {
	cmd := commandsByName()[strings.ToLower(string(args[0]))].Select(args)
	switch {
	case cmd == nil:
		return nil, UnknownCommand(args)
	case !cmd.Accepts(len(args)):
		return nil, WrongArity(cmd.Name)
	}
	return cmd, nil
}

// ErrTooLarge means that the value in a [Replay] has exceeded its size limit. The Replay must not be used afterwards.
var ErrTooLarge = errors.New("the value is too large")

// ReplayOf returns a key with the given type and encoded value. If b is nil, the key does not exist.
func ReplayOf(form node.Form, b []byte) *Replay {
	r := &Replay{}
	r.v.Load(Backing{}, &node.Result{Found: b != nil, Form: form, Value: b, Size: len(b)}, 0)
	return r
}

// Do applies a command to the key, which must be the command's only key, and returns the reply in RESP2. The key
// may keep references to args. Do returns [ErrTooLarge] if a collection grows beyond the limit most, in bytes. Other
// errors are the ones that a Redis client would get.
func (r *Replay) Do(args [][]byte, most int) ([]byte, error) {
	return r.do(args, most, time.Now().UnixMilli())
}

// Apply is like Do for a command that was logged at an unknown time in the past. An expiry time that has already passed
// does not delete the key, because a later command in the log may have cleared the expiry before it was due. Apply also
// returns [ErrTooLarge] if a string would grow beyond the limit most.
func (r *Replay) Apply(args [][]byte, most int) ([]byte, error) {
	reply, err := r.do(args, most, 0)
	if errors.Is(err, errBitTooFar) || errors.Is(err, ErrStringTooLong) || r.v.form == node.Plain && r.v.size > most {
		return nil, ErrTooLarge
	}
	return reply, err
}

func (r *Replay) do(args [][]byte, most int, now int64) ([]byte, error) {
	cmd, err := resolve(args)
	if err != nil {
		return nil, err
	}
	do, err := parseOneKey(cmd, args)
	if err != nil {
		return nil, err
	}
	if cmd.Group == "stream" { // XCLAIM would clamp its delivery time, and no stream command looks at the expiry
		now = cmp.Or(r.StreamTime, time.Now()).UnixMilli()
	}
	r.v.now, r.v.backing.Sizes = now, collection.SizesFor(most)
	w := Reply{unlimited: true}
	if do(&r.v, &w); r.tooLarge(most) {
		return nil, ErrTooLarge
	}
	if err := errorIn(w.Out); err != nil {
		return nil, err
	}
	return w.Out, nil
}

// parseOneKey parses a command that uses a single key.
func parseOneKey(cmd *Command, args [][]byte) (Change, error) {
	switch {
	case cmd.ParseKey != nil:
		return cmd.ParseKey(args[cmd.Keys.First:])
	case cmd.ParseTxn != nil && cmd.Keys == secondKey:
		_, do, err := cmd.ParseTxn(args)
		return func(v *Value, w *Reply) { do([]*Value{v}, w) }, err
	}
	return nil, fmt.Errorf("%s is not a single-key command", cmd.Name)
}

// Expiry returns when the key expires, in Unix milliseconds, or 0 if it does not.
func (r *Replay) Expiry() int64 {
	if r.v.expiry.never() {
		return 0
	}
	return r.v.expiry.when(time.Now().UnixMilli())
}

// SetExpiry sets when the key expires, in Unix milliseconds; 0 means never. It does not delete the key.
func (r *Replay) SetExpiry(at int64) { r.v.expiry = expiry{at: at} }

// Found reports whether the key exists.
func (r *Replay) Found() bool { return r.v.found }

// Size returns the approximate memory use of the value, in bytes.
func (r *Replay) Size() int {
	if c := r.v.elements; c != nil {
		return c.Size() + 48*c.Len()
	}
	return r.v.size
}

func (r *Replay) tooLarge(most int) bool { return r.v.elements != nil && r.v.elements.Size() > most }

// Value returns the encoded value, or nil if the key does not exist. A later APPEND, SETRANGE or SETBIT on r may modify
// the returned bytes.
func (r *Replay) Value() []byte {
	if r.v.elements != nil {
		if op, err := r.v.Write(); err == nil && op != nil && op.Kind == node.OpPut {
			return op.Value
		}
	}
	return r.v.bytes
}

// Store applies a command that stores a result, such as SUNIONSTORE or BITOP, with the key as its destination. It
// obtains each source key by calling the function of.
func (r *Replay) Store(args [][]byte, of func(key []byte) *Replay, most int) error {
	cmd, err := resolve(args)
	if err != nil {
		return err
	}
	if !cmd.stores {
		return fmt.Errorf("%s does not store a set", cmd.Name)
	}
	keys, do, err := cmd.ParseTxn(args)
	if err != nil {
		return err
	}
	values := []*Value{&r.v}
	for _, key := range keys[1:] {
		values = append(values, &of(key).v)
	}
	for _, v := range values {
		v.backing.Sizes = collection.SizesFor(most) // a collection keeps the sizes that it was opened with
	}
	var w Reply
	if do(values, &w); r.tooLarge(most) {
		return ErrTooLarge
	}
	return errorIn(w.Out)
}

// errorIn returns the error that a reply holds, or nil.
func errorIn(reply []byte) error {
	if text, failed := bytes.CutPrefix(reply, []byte("-")); failed {
		return Error(strings.TrimSpace(string(text)))
	}
	return nil
}
