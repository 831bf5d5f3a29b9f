package wire

import (
	"math"

	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

// VersionToProto returns nil for the zero Version.
func VersionToProto(v node.Version) *chordv1.Version { return setVersion(new(chordv1.Version), v) }

// setVersion is VersionToProto with a message at hand.
func setVersion(m *chordv1.Version, v node.Version) *chordv1.Version {
	if v.IsZero() {
		return nil
	}
	m.Time, m.Origin = v.Time, v.Origin
	return m
}

// VersionFromProto reads what VersionToProto writes: nil is the zero Version.
func VersionFromProto(m *chordv1.Version) node.Version {
	return node.Version{Time: m.GetTime(), Origin: m.GetOrigin()}
}

// requestToProto returns the bytes of r, or nil for the zero RequestID.
func requestToProto(r *node.RequestID) []byte {
	if *r == (node.RequestID{}) {
		return nil
	}
	return r[:]
}

func requestFromProto(field string, b []byte) (node.RequestID, error) {
	switch len(b) {
	case 0:
		return node.RequestID{}, nil
	case len(node.RequestID{}):
		return node.RequestID(b), nil
	}
	return node.RequestID{}, BadField(field, "the field must be empty or have %d bytes, but has %d", len(node.RequestID{}), len(b))
}

// maxWireTime is the last time that a version can have, in milliseconds since 1970.
const maxWireTime = 1<<48 - 1

func checkWireKey(field string, key []byte) error {
	if len(key) < 1 || len(key) > MaxWireKey {
		return BadField(field, "%d bytes is not a valid key length; a key must have between 1 and %d bytes", len(key), MaxWireKey)
	}
	return nil
}

func formFromProto(field string, form uint32) (node.Form, error) {
	if form > math.MaxUint8 {
		return 0, BadField(field, "the value must be at most %d, but is %d", math.MaxUint8, form)
	}
	return node.Form(form), nil
}

// valueFromProto tells an empty value from none: both are the same on the wire.
func valueFromProto(b []byte, present bool) []byte {
	switch {
	case !present:
		return nil
	case b == nil:
		return []byte{}
	}
	return b
}

// SummariesToProto makes a message of each summary.
func SummariesToProto(summaries []node.Summary) []*chordv1.Summary {
	list := make([]*chordv1.Summary, len(summaries))
	for i, s := range summaries {
		list[i] = &chordv1.Summary{Count: s.Count, Hash: s.Hash}
	}
	return list
}

// SummariesFromProto reads the summaries of a message.
func SummariesFromProto(list []*chordv1.Summary) []node.Summary {
	summaries := make([]node.Summary, len(list))
	for i, m := range list {
		summaries[i] = node.Summary{Count: m.GetCount(), Hash: m.GetHash()}
	}
	return summaries
}

// EntriesToProto makes a message of each key and its version.
func EntriesToProto(entries []node.Entry) []*chordv1.Entry {
	list := make([]*chordv1.Entry, len(entries))
	for i, e := range entries {
		list[i] = &chordv1.Entry{Key: e.Key, Version: VersionToProto(e.Version)}
	}
	return list
}

// EntriesFromProto reads the keys and versions of a message.
func EntriesFromProto(list []*chordv1.Entry) ([]node.Entry, error) {
	if err := checkCount("entries", len(list), MaxItems); err != nil {
		return nil, err
	}
	entries := make([]node.Entry, len(list))
	for i, m := range list {
		if err := checkWireKey("entries.key", m.GetKey()); err != nil {
			return nil, err
		}
		entries[i] = node.Entry{Key: m.GetKey(), Version: VersionFromProto(m.GetVersion())}
	}
	return entries, nil
}

// VersionBytes is what a version takes in a message, with the bytes around it.
const VersionBytes = 24
