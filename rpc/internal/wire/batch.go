package wire

import (
	"bytes"
	"errors"
	"slices"
)

// Item is a call or a reply in a Batch.
type Item[T any] interface {
	*T
	Head() *Header
	appendTo(b []byte) []byte
	read(message []byte) error
	fail(err error) // records that the item is invalid
	// Release frees the item's lists for reuse. The bytes of keys and values stay valid.
	Release()
}

// Header holds the fields that all items have.
type Header struct {
	Seq uint64 // pairs a reply with its call

	// The decoder sets the remaining fields.
	Err    error // why the item is invalid
	Bytes  int   // the approximate memory that a call uses
	IsRead bool  // the call reads values, so its reply may be large
}

// Head implements Item.
func (h *Header) Head() *Header { return h }

// Release implements Item for the items that have no lists.
func (*Header) Release() {}

// Batch is a message that consists of calls or of replies, such as a chordv1.OpBatch.
type Batch[T any, P Item[T]] struct {
	Items []P

	decoded []T // backs the items that Decode has returned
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

// Release frees the decoded items and their lists for reuse, and prepares m for another Decode.
func (m *Batch[T, P]) Release() {
	for i := range m.decoded {
		P(&m.decoded[i]).Release()
	}
	clear(m.decoded)
	clear(m.Items)
	m.Items, m.decoded = m.Items[:0], m.decoded[:0]
	if cap(m.decoded) > maxKeptItems {
		m.decoded = nil
	}
}

// maxKeptItems limits the memory that a Batch keeps after Release, for example in an idle stream.
const maxKeptItems = 256

// maxShared is the largest message whose items share one copy of its bytes. In a larger message, each item gets its own
// copy, because one slow call would otherwise keep the whole message in memory.
const maxShared = 16 << 10

// Decode implements Message. It accepts at most MaxItems items, because a decoded empty item takes hundreds of times as
// much memory as its encoding.
func (m *Batch[T, P]) Decode(data []byte) error { return m.decode(data, false) }

// decode is Decode. If the caller has given up data, an item that nearly fills it needs no copy.
func (m *Batch[T, P]) decode(data []byte, owned bool) error {
	n := countAll(data)[1]
	if err := checkCount("batch", n, MaxItems); err != nil {
		return err
	}
	shared := len(data) <= maxShared
	if shared {
		data = bytes.Clone(data)
	}
	if len(m.decoded) > 0 { // without a Release, the earlier items may still be in use
		m.decoded = nil
	}
	m.decoded, m.Items = slices.Grow(m.decoded, n)[:n], slices.Grow(m.Items[:0], n)
	f := fields{rest: data}
	for f.next() {
		if f.number == 1 {
			item, message := P(&m.decoded[len(m.Items)]), f.bytes
			if keeps := owned && len(data)-len(message) <= maxShared; !shared && !keeps {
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
