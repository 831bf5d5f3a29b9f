package main

import (
	"context"
	"fmt"

	"github.com/chordkv/chord/cmd/chord/internal/format"
	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/dataformat"
	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc"
)

// limits are what a ring accepts.
type limits struct {
	keyBytes, valueBytes int  // of plain values
	forms                bool // it keeps flags and forms
}

func defaultLimits() limits { return limits{dataformat.KeyBytes9, dataformat.ValueBytes9, true} }

// lowestDefaults returns what a ring with default settings accepts in any data format, and with any amount of memory.
func lowestDefaults() limits { return limits{dataformat.KeyBytes8, dataformat.ValueBytes8, true} }

func limitsOf(h rpc.Hello) limits { return limits{h.MaxKeyBytes, h.MaxValueBytes, h.Forms} }

// readOptions returns the options for reading pairs within these limits. warn may be nil.
func (l limits) readOptions(warn func(string)) format.Options {
	return format.Options{MaxPairBytes: l.keyBytes + l.valueBytes, Warn: warn}
}

// check says which limit a pair breaks.
func (l limits) check(p format.Pair) error {
	switch _, name := format.SplitKey(p.Key); {
	case len(name) == 0:
		return fmt.Errorf("%w: the key is empty", node.ErrInvalid)
	case keyspace.TooLong(p.Key, l.keyBytes):
		return tooLong("the key", keyspace.Size(p.Key), l.keyBytes)
	case node.IsJournal(p.Key):
		return fmt.Errorf("%w: the key is reserved for transaction journals", node.ErrInvalid)
	case p.Manifest && p.Expires != 0:
		return fmt.Errorf("%w: a chunked value cannot expire", node.ErrInvalid)
	case len(p.Value) > l.valueBytes:
		return l.checkLarge(p)
	case !l.forms && (p.Flags != 0 || p.Form != node.Plain):
		return errlike.New(node.ErrInvalid, "the server runs an older version that cannot store flags or collections; upgrade it")
	}
	return nil
}

// checkLarge is for a value that the ring does not take as it is. If it is a collection, only each element has to have
// room in a value, with what is beside it there.
func (l limits) checkLarge(p format.Pair) error {
	items, ok := collection.Parse(p.Value)
	switch {
	case p.Form == node.Plain || !ok || !l.forms:
		return tooLong("the value", len(p.Value), l.valueBytes)
	case len(p.Value) > format.MaxCollection:
		return tooLong("the "+p.Form.String(), len(p.Value), format.MaxCollection)
	}
	longest := 0
	for _, item := range items {
		longest = max(longest, len(item))
	}
	return l.checkElement(p.Key, p.Form, longest)
}

// checkElement checks the size of an item of a collection that is stored in pages, each of which holds the key.
func (l limits) checkElement(key []byte, form node.Form, size int) error {
	if most := l.valueBytes - len(key) - 64; size > most {
		return tooLong("an element of the "+form.String(), size, most)
	}
	return nil
}

// errOversized is wrapped by the errors for size limits.
var errOversized = fmt.Errorf("%w", node.ErrInvalid)

func tooLong(what string, size, most int) error {
	return fmt.Errorf("%w: %s is %s bytes, but the limit is %s", errOversized, what, cli.GroupDigits(int64(size)), cli.GroupDigits(int64(most)))
}

// checkPair refuses a pair before anything of it is sent. What the lowest defaults allow is left to the ring to judge;
// beyond them it may have been configured to take more, so it is asked, and where nobody answers the defaults stand.
func checkPair(ctx context.Context, c client, p format.Pair) error {
	if lowestDefaults().check(p) == nil {
		return nil
	}
	l := defaultLimits()
	if len(p.Key) > 0 {
		if h, err := c.Hello(ctx); err == nil {
			l = limitsOf(h)
		}
	}
	return l.check(p)
}
