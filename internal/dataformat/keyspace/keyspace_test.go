package keyspace_test

import (
	"bytes"
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/ring"
)

// The keys are spelled out, because the prefixes are part of the data format.
func TestKindOf(t *testing.T) {
	ids := strings.Repeat("i", 16)
	for _, test := range []struct {
		key    string
		kind   keyspace.Kind
		db     int
		hidden bool
	}{
		{"", keyspace.User, 0, false},
		{"k", keyspace.User, 0, false},
		{"\x00chord", keyspace.User, 0, false},
		{"k\x00chord.journal\x00{t}", keyspace.User, 0, false},
		{"\x00chord.db\x001\x00k", keyspace.User, 1, false},
		{"\x00chord.db\x0015\x00\x00chord.journal\x00{t}", keyspace.User, 15, false},
		{"\x00chord.db\x00{db16.151}k", keyspace.User, 16, false},
		{"\x00chord.db\x00{db31.309}k", keyspace.User, 31, false},
		{"\x00chord.page\x00{t}" + ids, keyspace.Page, -1, false},
		{"\x00chord.page\x00{}" + ids, keyspace.Page, -1, false},
		{"\x00chord.block\x00" + ids, keyspace.Block, -1, false},
		{"\x00chord.upload\x00" + ids, keyspace.Upload, -1, false},
		{"\x00chord.journal\x00{t}", keyspace.Journal, -1, true},
		{"\x00chord.reply\x00{t}" + ids, keyspace.Reply, -1, true},
		{"\x00chord.access.revoked", keyspace.Access, -1, false},
		{"\x00chord.", keyspace.Unknown, -1, false},
		{"\x00chord.journal", keyspace.Unknown, -1, false},
		{"\x00chord.page\x00{}" + ids[1:], keyspace.Unknown, -1, false},
		{"\x00chord.db\x000\x00k", keyspace.Unknown, -1, false},
		{"\x00chord.db\x0016\x00k", keyspace.Unknown, -1, false},
	} {
		key := []byte(test.key)
		kind, db := keyspace.KindOf(key), keyspace.DatabaseOf(key)
		if kind != test.kind || db != test.db || kind.Hidden() != test.hidden {
			t.Errorf("%q: kind %d, database %d, hidden %t; want %d, %d, %t", key, kind, db, kind.Hidden(), test.kind, test.db, test.hidden)
		}
	}
}

// Package ring has its own copy of the block prefix, because it must ignore braces among the random bytes of a block's
// key. Braces must count after any other prefix, including a shortened block prefix.
func TestRingHasTheSameBlockPrefix(t *testing.T) {
	block := []byte(keyspace.BlockPrefix + "{t}")
	if tag := ring.Tag(block); !bytes.Equal(tag, block) {
		t.Errorf("the key of a block has the tag %q", tag)
	}
	other := []byte(keyspace.BlockPrefix[:len(keyspace.BlockPrefix)-1] + "{t}")
	if tag := ring.Tag(other); string(tag) != "t" {
		t.Errorf("%q has the tag %q", other, tag)
	}
}
