package wire

import (
	"bytes"
	"errors"
)

// Item is what a batch has many of: a call or a reply.
type Item[T any] interface {
	*T
	GetSeq() uint64
	SetSeq(seq uint64)
	appendTo(b []byte) []byte
	read(message []byte) error
	fail(err error) // notes why what was read makes no sense
}

// Batch is a message that consists of calls, or of replies to them, as a chordv1.OpBatch does.
type Batch[T any, P Item[T]] struct {
	Items []P
}

// AppendTo implements Message.
func (m *Batch[T, P]) AppendTo(b []byte) []byte {
	for _, item := range m.Items {
		var at int
		b, at = begin(b, 1)
		b = end(item.appendTo(b), at)
	}
	return b
}

// maxShared is how long a message may be of which all items share one copy: whichever of them ends last keeps all of
// it.
const maxShared = 16 << 10

// Decode implements Message. There may be MaxItems items: an empty one takes hundreds of times the memory that it takes
// in the message.
func (m *Batch[T, P]) Decode(data []byte) error {
	n := count(data, 1)
	if err := checkCount("batch", n, MaxItems); err != nil {
		return err
	}
	shared := len(data) <= maxShared
	if shared {
		data = bytes.Clone(data)
	}
	backing := make([]T, n)
	m.Items = make([]P, 0, n)
	f := fields{rest: data}
	for f.next() {
		if f.number == 1 {
			item, message := P(&backing[len(m.Items)]), f.bytes
			if !shared {
				message = bytes.Clone(message)
			}
			err := item.read(message)
			if err != nil && errors.As(err, new(*fieldError)) {
				item.fail(err) // an invalid field fails only this item
			} else if err != nil {
				return err
			}
			m.Items = append(m.Items, item)
		}
	}
	return f.err
}
