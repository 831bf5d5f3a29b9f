package kv

import (
	"github.com/chordkv/chord/ring"
)

// Notes makes a server trace its responses and the versions that it assigns, so that a checker can verify that the
// responses of all servers are consistent. All fields must be set. The functions are called concurrently.
type Notes struct {
	// Chosen reports whether operations on keys at a ring position are traced.
	Chosen func(place ring.ID) bool
	// Turn returns a logical timestamp: a number that is higher on every call. Servers whose notes are compared must share
	// one Turn function.
	Turn func() uint64
	// Note receives a note. It must not retain or modify Key and Value.
	Note func(n Note)
}

// NoteKind is the kind of event that a Note describes.
type NoteKind uint8

// The kinds of note.
const (
	// NoteSeen means that a response has revealed a version to a client. It applies to reads, failed conditions and
	// acknowledged writes.
	NoteSeen NoteKind = iota
	// NoteGiven means that an owner has assigned a version to a write that does not depend on the previous record. The
	// write may still fail.
	NoteGiven
	// NoteBuilt means that an owner has assigned a version to a write that replaces exactly the version Note.Found.
	NoteBuilt
)

// Note describes one response or one assigned version.
//
// Begin and End are logical timestamps from Notes.Turn. A read has both, and saw the version at some time between them.
// The acknowledgment of a write has only End, and the assignment of a version has only Begin.
type Note struct {
	Kind       NoteKind
	By         string // address of the server that made the note
	Begin, End uint64 // logical timestamps; zero if unset
	Place      ring.ID
	Key        []byte
	Version    Version // zero if the key has neither a value nor a tombstone
	Found      Version // for NoteBuilt, the version that is replaced
	Gone       bool    // the version is a tombstone or has an expiry
	Value      []byte  // nil if unknown or absent
	Request    RequestID
}
