package redo

import "bytes"

// Format is the first data format that has the records of this package.
const Format = 8

// JournalFlags is the Record.Flags of a journal in that format. A journal in format 7 has no flags.
const JournalFlags = Format

// LogMarker follows the marker byte and the page ID in a head that has a log. Any other head has its generation there,
// which is never zero. A program that knows only format 7 finds no tree in such a head, and rejects it.
const LogMarker = "\x00\x00"

const (
	pagedMarker = 2     // node.Paged
	pagedBytes  = 1 + 8 // that marker and the page ID
)

// HasLog reports whether value, which must hold a collection, is a head with a log.
func HasLog(value []byte) bool {
	return len(value) > pagedBytes && value[0] == pagedMarker && bytes.HasPrefix(value[pagedBytes:], []byte(LogMarker))
}

// checkpointPrefix begins no other program.
const checkpointPrefix = "\xff\xff\xff\xffcheckpoint"

// Checkpoint returns the program with which an owner asks its runner to rewrite the collection at key without a log.
// The reply is empty. The program changes nothing if the key has no log.
func Checkpoint(key []byte) []byte { return append([]byte(checkpointPrefix), key...) }

// CheckpointKey returns the key of a program that Checkpoint has built. It reports false for any other program.
func CheckpointKey(program []byte) (key []byte, ok bool) {
	return bytes.CutPrefix(program, []byte(checkpointPrefix))
}
