package kv

import (
	"github.com/chordkv/chord/ring"
)

// Notes holds the hooks through which a server traces its responses and the versions that it assigns. A checker uses
// the traces to verify that the responses of all servers are consistent. All fields must be set. The functions are
// called concurrently.
type Notes struct {
	// Chosen selects the keys to trace. It receives a key's ring position, and returns true if operations on that key
	// should be traced.
	Chosen func(place ring.ID) bool
	// Turn returns a logical timestamp: a number that is higher on every call. If a checker compares the traces of several
	// servers, those servers must share one Turn function.
	Turn func() uint64
	// Note receives one trace event. It must not retain or modify n.Key or n.Value.
	Note func(n Note)
}

// NoteKind is the kind of event that a Note describes.
type NoteKind uint8

// The kinds of trace event.
const (
	// NoteSeen means that a response has revealed a version to a client. Three kinds of operation reveal a version: a
	// read, an acknowledged write, and a write whose condition failed.
	NoteSeen NoteKind = iota
	// NoteGiven means that an owner has assigned a version to a blind write, which is a write that does not depend on the
	// key's previous record. The write may still fail.
	NoteGiven
	// NoteBuilt means that an owner has assigned a version to a write that depends on the previous record. The write
	// replaces exactly the version in Note.Found.
	NoteBuilt
)

// Note is one trace event. It describes either a response to a client or the assignment of a version.
//
// The Begin and End fields are logical timestamps from Notes.Turn. A read sets both fields, and observed its version at
// some point between the two timestamps. An acknowledged write sets only the End field. The assignment of a version
// sets only the Begin field.
type Note struct {
	Kind       NoteKind
	By         string // address of the server that recorded the event
	Begin, End uint64 // logical timestamps; zero if unset
	Place      ring.ID
	Key        []byte
	Version    Version // zero if the key has neither a value nor a tombstone
	Found      Version // for NoteBuilt, the version that is replaced
	Gone       bool    // true if the version is a tombstone or has an expiry
	Value      []byte  // nil if unknown or absent
	Request    RequestID
}
