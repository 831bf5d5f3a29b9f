package kv

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"time"

	"github.com/chordkv/chord/ring"
)

// An OpTxn carries out several operations on keys with one {tag}: all of them, or none. Nobody sees some keys
// changed and others not.

// journals is what the keys begin with under which changes of several keys are noted until they are made.
const journals = "\x00chord.journal\x00"

// Txn returns the operation that carries out others together: puts, deletes and touches, each with its condition,
// and gets, of which only the condition counts. Errors: ErrInvalid.
func Txn(parts []Op) (Op, error) {
	if len(parts) == 0 {
		return Op{}, fmt.Errorf("%w: no operations", ErrInvalid)
	}
	o := Op{Kind: OpTxn, Key: JournalOf(parts[0].Key), Value: AppendParts(nil, parts)}
	return o, o.CheckParts()
}

// MaxTxnBytes is how many bytes the values of an OpTxn may have together, if a single one may have most.
func MaxTxnBytes(maxValueBytes int) int { return 2 * maxValueBytes }

// JournalOf returns the key under which changes of several keys are noted that have the tag of the given one; nil if
// the key has no {tag}, as it changes only by itself then.
func JournalOf(key []byte) []byte {
	if tag := ring.Tag(key); len(tag) < len(key) {
		return append(append(append(make([]byte, 0, len(journals)+len(tag)+2), journals...), '{'), append(tag[:len(tag):len(tag)], '}')...)
	}
	return nil
}

// IsJournal reports whether a key is one that JournalOf returns.
func IsJournal(key []byte) bool { return bytes.HasPrefix(key, []byte(journals)) }

// CheckParts returns an error unless the parts of an OpTxn can be carried out together.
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
			return fmt.Errorf("%w: several keys change together only if they have the same {tag}; %q has another one", ErrInvalid, part.Key)
		case seen[string(part.Key)]:
			return fmt.Errorf("%w: %q comes twice", ErrInvalid, part.Key)
		case part.Kind != OpGet && part.Kind != OpPut && part.Kind != OpDelete && part.Kind != OpTouch:
			return fmt.Errorf("%w: a %v together with other operations", ErrInvalid, part.Kind)
		}
		seen[string(part.Key)] = true
	}
	return nil
}

// AppendParts encodes operations behind b: the kind, condition, form and expiry of each, its key and value behind their
// lengths, flags and version.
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

// Parts returns the operations that an OpTxn carries out. Errors: ErrInvalid.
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
		return nil, fmt.Errorf("%w: operations that cannot be read", ErrInvalid)
	}
	return parts, nil
}

// Name returns what the operation is about, for errors: its key, or the tag of its keys.
func (o *Op) Name() []byte {
	if o.Kind == OpTxn {
		return ring.Tag(o.Key)
	}
	return o.Key
}
