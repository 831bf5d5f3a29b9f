package format

import (
	"cmp"
	"errors"
	"slices"

	"github.com/chordkv/chord/cmd/chord/internal/spool"
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/internal/redis/dump"
	"github.com/chordkv/chord/internal/redis/rdb"
	"github.com/chordkv/chord/internal/redis/stream"
	"github.com/chordkv/chord/node"
)

// LargeCollection is a collection whose elements are in a temporary file. It is valid only until the function that
// received its [Entry] returns.
type LargeCollection struct {
	Longest  int             // the size of the longest item
	elements *spool.Elements // nil with Options.CheckOnly
}

// Each is a [collection.Source].
func (l *LargeCollection) Each(order func([][]byte) []byte, visit func([][]byte) error) error {
	return l.elements.Each(order, visit)
}

const (
	// spoolAbove is the memory use at which a collection moves to a temporary file.
	spoolAbove = 512 << 10
	// itemOverhead is the memory that an item takes besides its bytes.
	itemOverhead = 24
)

// snapshotValue collects the value of one key. It implements [rdb.Visitor].
type snapshotValue struct {
	o        *readOptions
	replayed bool // commands will change the value, so it has to stay in memory

	key      redisKey
	elements [][][]byte
	list     []byte // the encoded items of a list that commands will change; they take far less memory than elements
	bytes    int    // of all items
	items    int
	longest  int
	err      error
	stream   stream.Encoder
}

// read returns the key that r has just reached.
func (v *snapshotValue) read(r *rdb.Reader, key rdb.Key) (redisKey, error) {
	k := &v.key
	k.Pair = Pair{Key: key.Name, Expires: key.Expires}
	k.Form, _ = dump.FormOf(key.Type)
	switch key.Type {
	case rdb.Module:
		k.kind = "module type " + key.Module
	case rdb.Array:
		k.kind = "array"
	case rdb.Stream:
		v.stream.Record = func(key, value []byte) { v.add(key, value) }
	}
	if k.kind != "" {
		return *k, nil
	}
	err := cmp.Or(r.Value(v), v.err)
	switch {
	case errors.Is(err, rdb.ErrTooLong):
		k.Value, k.err, err = nil, errTooLong, nil
	case err != nil, k.Form == node.Plain, !k.known():
	case k.large != nil:
		k.large.Longest = v.longest
	case v.list != nil:
		k.Value = append(collection.Append(nil, nil), v.list...)
	default:
		if k.Value, err = encodeElements(k.Form, v.elements); err != nil {
			err = corruptValue(k.Key, err)
		}
	}
	return *k, err
}

// empty reports whether a collection has no elements, because all its fields have expired.
func (v *snapshotValue) empty() bool {
	return v.key.known() && v.key.Form != node.Plain && v.items == 0
}

func (v *snapshotValue) close() {
	if l := v.key.large; l != nil && l.elements != nil {
		l.elements.Close()
	}
}

func (v *snapshotValue) Item(item []byte) {
	if v.key.Form == node.Plain {
		v.key.Value = item
	} else {
		v.add(item)
	}
}

func (v *snapshotValue) Field(name, value []byte, expires int64) {
	switch {
	case expires == 0:
	case v.replayed:
		v.key.expireField(name, expires)
	case expires <= v.o.now.UnixMilli():
		return
	default:
		v.key.dropped = leftOutFieldTTLs
	}
	v.add(name, value)
}

func (v *snapshotValue) Member(name []byte, score float64) {
	v.add(name, collection.AppendScore(nil, score))
}

// add adds one element to a collection.
func (v *snapshotValue) add(element ...[]byte) {
	for _, item := range element {
		v.items, v.bytes, v.longest = v.items+1, v.bytes+len(item), max(v.longest, len(item))
	}
	k := &v.key
	switch {
	case !k.known():
		return
	case v.replayed && v.bytes+v.items*itemOverhead > v.o.collection:
		k.abandon(tooLarge)
		v.elements, v.list = nil, nil
		return
	case v.replayed && k.Form == node.List:
		v.list = append(v.list, collection.Append(nil, element)[collection.Empty:]...)
		return
	}
	v.elements = append(v.elements, element)
	if v.replayed || v.bytes+v.items*itemOverhead <= spoolAbove {
		return
	}
	if k.large == nil {
		// A check also creates the file, so that an unusable TMPDIR does not stop the import halfway.
		file, err := spool.NewElements()
		if err == nil && v.o.checkOnly {
			file, err = nil, file.Close()
		}
		k.large, v.err = &LargeCollection{elements: file}, cmp.Or(v.err, err)
	}
	if file := k.large.elements; file != nil {
		for _, element := range v.elements {
			file.Add(element)
		}
	}
	clear(v.elements)
	v.elements = v.elements[:0]
}

// encodeElements returns a collection as a single value.
func encodeElements(form node.Form, elements [][][]byte) ([]byte, error) {
	items := slices.Concat(elements...)
	if err := dump.Arrange(form, items); err != nil {
		return nil, err
	}
	return collection.Append(nil, items), nil
}
