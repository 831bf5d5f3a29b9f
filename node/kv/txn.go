package kv

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/ring"
)

// An OpTxn applies operations on keys with the same {tag} atomically. No reader sees a partial result.

// journals is the key prefix of journals, which hold a transaction's writes until all of them are applied.
const journals = keyspace.JournalPrefix

// Txn returns a transaction: one operation that applies all the given operations atomically. All keys must have the
// same {tag}.
//
// A transaction may contain puts, deletes, touches and gets, each with an optional condition. Inside a transaction, a
// get returns no value, and only its condition is evaluated. Use a get to test a key that the transaction does not
// write.
//
// If every put is marked as reducing the amount of stored data (Op.Shrinks), Txn marks the whole transaction in the
// same way. If the operations do not form a valid transaction, the error wraps ErrInvalid.
func Txn(parts []Op) (Op, error) {
	if len(parts) == 0 {
		return Op{}, fmt.Errorf("%w: the transaction has no operations", ErrInvalid)
	}
	o := Op{Kind: OpTxn, Key: JournalOf(parts[0].Key), Value: AppendParts(nil, parts)}
	o.Shrinks = !slices.ContainsFunc(parts, func(part Op) bool { return part.Kind == OpPut && !part.Shrinks })
	return o, o.CheckParts()
}

// MaxTxnBytes returns the limit on the total size of a transaction's keys and values. The argument is the server's
// Config.MaxValueBytes.
func MaxTxnBytes(maxValueBytes int) int { return 2 * maxValueBytes }

// CheckTxnBytes returns an error that wraps ErrInvalid if the operations of a transaction exceed MaxTxnBytes. The
// argument touched is the total size of the values that the transaction touches, which only their owner knows.
func CheckTxnBytes(parts []Op, touched, maxValueBytes int) error {
	const perPart = 32
	size := touched
	for i := range parts {
		size += len(parts[i].Key) + len(parts[i].Value) + perPart
	}
	if most := MaxTxnBytes(maxValueBytes); size > most {
		return fmt.Errorf("%w: the transaction's keys and values total %d bytes, but the limit is %d; to raise it, increase --max-value-bytes on all servers",
			ErrInvalid, size, most)
	}
	return nil
}

// CheckTxnSize returns an error that wraps ErrInvalid if an OpTxn is too large for any owner to accept. Senders call
// it because such a transaction may not even fit in a message.
func (o *Op) CheckTxnSize(maxValueBytes int) error {
	if len(o.Value) <= maxValueBytes {
		return nil
	}
	parts, err := o.Parts()
	if err != nil {
		return err
	}
	return CheckTxnBytes(parts, 0, maxValueBytes)
}

// JournalOf takes a user's key and returns the key of its transaction journal. A journal is an internal record that
// holds a transaction's writes until all of them are applied. All keys with the same {tag} share one journal. JournalOf
// returns nil for a key without a tag, because such a key cannot be part of a transaction.
func JournalOf(key []byte) []byte {
	if tag := ring.Tag(key); len(tag) < len(key) {
		return append(append(append(make([]byte, 0, len(journals)+len(tag)+2), journals...), '{'), append(tag[:len(tag):len(tag)], '}')...)
	}
	return nil
}

// IsJournal reports whether key is the key of a transaction journal.
func IsJournal(key []byte) bool { return bytes.HasPrefix(key, []byte(journals)) }

// CheckParts validates the operations inside an OpTxn. It returns an error if they do not form a valid transaction.
func (o *Op) CheckParts() error {
	parts, err := o.Parts()
	if err != nil {
		return err
	}
	seen := make(map[string]bool, len(parts))
	for i := range parts {
		part := &parts[i]
		switch {
		case !bytes.Equal(JournalOf(part.Key), o.Key) || o.Key == nil || IsJournal(part.Key):
			return fmt.Errorf("%w: all keys of a transaction must have the same hash tag (the part in braces), but the tag of %q differs", ErrInvalid, part.Key)
		case seen[string(part.Key)]:
			return fmt.Errorf("%w: %q appears twice in the transaction", ErrInvalid, part.Key)
		case part.Kind != OpGet && part.Kind != OpPut && part.Kind != OpDelete && part.Kind != OpTouch:
			return fmt.Errorf("%w: %v is not allowed in a transaction", ErrInvalid, part.Kind)
		}
		seen[string(part.Key)] = true
	}
	return nil
}

// AppendParts encodes the operations of a transaction and appends the encoding to b. Each operation is encoded as its
// kind, condition and data type, its length-prefixed key and value, and then its flags, version and expiry.
func AppendParts(b []byte, parts []Op) []byte {
	for i := range parts {
		o := &parts[i]
		b = append(b, byte(o.Kind), byte(o.If), byte(o.Form))
		b = append(binary.AppendUvarint(b, uint64(len(o.Key))), o.Key...)
		b = append(binary.AppendUvarint(b, uint64(len(o.Value))), o.Value...)
		b = binary.AppendUvarint(b, o.Flags)
		b = binary.AppendUvarint(b, o.Version.Time)
		b = binary.AppendUvarint(b, o.Version.Origin)
		b = binary.AppendVarint(b, int64(o.TTL))
		b = binary.AppendVarint(b, o.Expires)
	}
	return b
}

// Parts decodes the operations of an OpTxn. If the encoding is malformed, the error wraps ErrInvalid.
func (o *Op) Parts() (parts []Op, err error) {
	rest, damaged := o.Value, false
	number := func(read func([]byte) (uint64, int)) uint64 {
		n, size := read(rest)
		if size <= 0 {
			damaged, rest = true, nil
			return 0
		}
		rest = rest[size:]
		return n
	}
	signed := func(b []byte) (uint64, int) {
		n, size := binary.Varint(b)
		return uint64(n), size
	}
	text := func() []byte {
		n := number(binary.Uvarint)
		if n > uint64(len(rest)) {
			damaged, n = true, 0
		}
		text := rest[:n:n]
		rest = rest[n:]
		return text
	}
	for len(rest) >= 3 && !damaged {
		part := Op{Kind: Kind(rest[0]), If: Condition(rest[1]), Form: Form(rest[2])}
		rest = rest[3:]
		part.Key, part.Value = text(), text()
		part.Flags = number(binary.Uvarint)
		part.Version.Time, part.Version.Origin = number(binary.Uvarint), number(binary.Uvarint)
		part.TTL, part.Expires = time.Duration(number(signed)), int64(number(signed))
		parts = append(parts, part)
	}
	if damaged || len(rest) > 0 || len(parts) == 0 {
		return nil, fmt.Errorf("%w: malformed transaction", ErrInvalid)
	}
	return parts, nil
}

// Name returns the operation's key, or a transaction's tag, for use in error messages.
func (o *Op) Name() []byte {
	if o.Kind == OpTxn {
		return ring.Tag(o.Key)
	}
	return o.Key
}
