package redis

import (
	"fmt"
	"strings"
)

// Error is an error reply: an upper-case prefix that programs test for, followed by a message. Where Redis has the same
// error, the text starts with Redis's.
type Error string

func (f Error) Error() string { return string(f) }

// The errors that the frontend shares with the engine.
const (
	ErrSyntax        Error = "ERR syntax error"
	ErrInteger       Error = "ERR value is not an integer or out of range"
	ErrOverflow      Error = "ERR increment or decrement would overflow"
	ErrWrongType     Error = "WRONGTYPE Operation against a key holding the wrong kind of value"
	ErrChunked       Error = "ERR Redis commands cannot access this value because it is stored in blocks (chunked); use the 'chord' command-line client or the Go client"
	ErrUnknown       Error = "UNKNOWN the write may or may not have taken effect"
	ErrCrossSlot     Error = "CROSSSLOT these keys must all have the same hash tag in braces, as in {jobs} and {jobs}:working; a name without braces has no tag. To use any keys together, select a single-shard database (16 to 31) or connect to the --resp-single port"
	ErrNoKey         Error = "ERR no such key"
	ErrReplyTooLarge Error = "ERR the reply would be too large; request less data at a time"
	ErrStringTooLong Error = "ERR string exceeds maximum allowed size (proto-max-bulk-len)" + ValueLimitHint
)

// ValueLimitHint ends the errors about the size of a value. Redis's own texts name another setting, or none.
const ValueLimitHint = "; the size of a value is limited by chordd --max-value-bytes"

// WrongArity returns the error for a command with the wrong number of arguments.
func WrongArity(name string) Error {
	return Error("ERR wrong number of arguments for '" + name + "' command")
}

// UnknownCommand returns the error for an unknown command. It quotes the name and the first arguments.
func UnknownCommand(args [][]byte) Error {
	var shown strings.Builder
	for _, a := range args[1:] {
		if shown.Len() >= 128 {
			break
		}
		fmt.Fprintf(&shown, "'%s' ", Excerpt(a, 128-shown.Len()))
	}
	return Error("ERR unknown command '" + Excerpt(args[0], 128) + "', with args beginning with: " + shown.String())
}

// Excerpt returns an argument for use in an error message: at most n bytes and, as in Redis, nothing after a NUL byte.
func Excerpt(arg []byte, n int) string {
	s, _, _ := strings.Cut(string(arg[:min(n, len(arg))]), "\x00")
	return s
}

const (
	errFloat    Error = "ERR value is not a valid float"
	errInfinite Error = "ERR increment would produce NaN or Infinity"
)
