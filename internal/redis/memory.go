package redis

import (
	"cmp"
	"errors"

	"github.com/chordkv/chord/internal/redis/quota"
)

// This file charges the memory of replies and of decoded collections to the client's quota.

const (
	// freeReply is the size up to which a reply is not charged.
	freeReply = 16 << 10
	// replySlack covers the headers and scores around a bulk string, so that they do not make the buffer grow.
	replySlack = 128

	// sliceBytes is the size of the slice header that refers to a decoded item.
	sliceBytes = 24
	// ItemBytes is the memory that a command needs for each item of a page, in addition to the item's bytes. The item
	// is referenced by its page, and by a result that grows.
	ItemBytes = 3 * sliceBytes
	// copyBytes is the memory that an item needs in a map or in a new collection, in addition to copies of its bytes.
	copyBytes = 4 * sliceBytes
)

const (
	errMemoryLimit Error = "ERR the command needs more memory than this server's limit per client; request less data at a time"
	errMemoryBusy  Error = "UNAVAILABLE this server's memory budget for reads and replies is in use by other clients; nothing was applied"
)

// MemoryError returns the reply for an error of package quota.
func MemoryError(err error) Error {
	if errors.Is(err, quota.ErrTooLarge) {
		return errMemoryLimit
	}
	return errMemoryBusy
}

// Reserve makes room for n more bytes. If the memory is refused, it reports false and aborts the reply.
func (w *Reply) Reserve(n int) bool {
	if w.err == nil && !w.hasRoom(n) {
		size := w.grownSize(n)
		if err := w.Memory.Take(size); err != nil {
			w.Abort(err)
		} else {
			w.grow(size)
		}
	}
	return w.err == nil
}

// MustReserve is like Reserve, but cannot fail. It is for the replies of commands that have already taken effect.
func (w *Reply) MustReserve(n int) {
	if !w.hasRoom(n) {
		size := w.grownSize(n)
		w.Memory.Force(size)
		w.grow(size)
	}
}

// Append writes a reply that is already encoded. It cannot fail.
func (w *Reply) Append(reply []byte) {
	w.MustReserve(len(reply))
	w.Out = append(w.Out, reply...)
}

func (w *Reply) hasRoom(n int) bool {
	return len(w.Out)+n+replySlack <= max(w.reserved, freeReply) || w.Memory == nil
}

// grownSize returns the next capacity of the buffer. It is exact for a first reply, and otherwise grows geometrically.
func (w *Reply) grownSize(n int) int {
	if size := len(w.Out) + n + replySlack; size > cap(w.Out) {
		return size + len(w.Out)/2
	}
	return cap(w.Out)
}

// grow replaces the buffer with one of a size that has been charged.
func (w *Reply) grow(size int) {
	if size > cap(w.Out) {
		w.Out = append(make([]byte, 0, size), w.Out...)
	}
	w.Memory.Return(w.reserved)
	w.reserved = size
}

// reserveBulks makes room for many strings at once, which needs less memory than growing the buffer step by step.
func (w *Reply) reserveBulks(list items) {
	if w.Memory != nil {
		w.Reserve(min(bytesOf(list)+len(list)*len("$99999\r\n\r\n"), MaxReply))
	}
}

// Abort marks the current reply as incomplete, because memory was refused with err.
func (w *Reply) Abort(err error) { w.incomplete, w.err = true, cmp.Or(w.err, err) }

// Err returns the error of package quota that aborted the current reply, if any. The caller must then drop the
// command's changes, and call Finish, Truncate or Free.
func (w *Reply) Err() error { return w.err }

// Free drops the buffer and returns its memory.
func (w *Reply) Free() {
	w.Memory.Return(w.reserved)
	*w = Reply{RESP3: w.RESP3, Memory: w.Memory}
}

// Memory returns the scope of the value's [Backing].
func (v *Value) Memory() *quota.Scope { return v.backing.Memory }

// charge takes memory for work on the value. If the memory is refused, it invalidates the value.
func (v *Value) charge(bytes int) error {
	err := v.backing.Memory.Take(bytes)
	v.readErr = cmp.Or(v.readErr, err)
	return err
}

// copyCost returns the memory that some number of copies of the items need in a map or in a new collection.
func copyCost(list items, copies int) int { return copies*bytesOf(list) + copyBytes*len(list) }

func bytesOf(list items) (n int) {
	for _, item := range list {
		n += len(item)
	}
	return n
}
