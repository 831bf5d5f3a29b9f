package wire

import (
	"math"

	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

// VersionToProto encodes a version. It returns nil for the zero Version.
func VersionToProto(v node.Version) *chordv1.Version { return setVersion(new(chordv1.Version), v) }

// setVersion is like VersionToProto, but fills in an existing message.
func setVersion(m *chordv1.Version, v node.Version) *chordv1.Version {
	if v.IsZero() {
		return nil
	}
	m.Time, m.Origin = v.Time, v.Origin
	return m
}

// VersionFromProto decodes a version. nil is the zero Version.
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

// maxWireTime is the latest time that a version can hold, in Unix milliseconds.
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

// valueFromProto restores the difference between an empty value and no value, which protobuf encodes identically.
func valueFromProto(b []byte, present bool) []byte {
	switch {
	case !present:
		return nil
	case b == nil:
		return []byte{}
	}
	return b
}

// SummariesToProto encodes summaries.
func SummariesToProto(summaries []node.Summary) []*chordv1.Summary {
	list := make([]*chordv1.Summary, len(summaries))
	for i, s := range summaries {
		list[i] = &chordv1.Summary{Count: s.Count, Hash: s.Hash}
	}
	return list
}

// SummariesFromProto decodes summaries.
func SummariesFromProto(list []*chordv1.Summary) []node.Summary {
	summaries := make([]node.Summary, len(list))
	for i, m := range list {
		summaries[i] = node.Summary{Count: m.GetCount(), Hash: m.GetHash()}
	}
	return summaries
}

// EntriesToProto encodes keys and their versions.
func EntriesToProto(entries []node.Entry) []*chordv1.Entry {
	list := make([]*chordv1.Entry, len(entries))
	for i, e := range entries {
		list[i] = &chordv1.Entry{Key: e.Key, Version: VersionToProto(e.Version)}
	}
	return list
}

// EntriesFromProto decodes keys and their versions.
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

// VersionBytes is the encoded size of a version, including its framing.
const VersionBytes = 24
