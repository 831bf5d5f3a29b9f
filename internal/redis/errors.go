package redis

import (
	"fmt"
	"strings"
)

// Error is an error as clients get it: a word in capitals that their programs test for, then the text. It is that of
// Redis to the letter where Redis has one.
type Error string

func (f Error) Error() string { return string(f) }

const (
	ErrSyntax        Error = "ERR syntax error"
	ErrInteger       Error = "ERR value is not an integer or out of range"
	ErrOverflow      Error = "ERR increment or decrement would overflow"
	ErrWrongType     Error = "WRONGTYPE Operation against a key holding the wrong kind of value"
	ErrChunked       Error = "ERR the value is a large one, which is kept in blocks"
	ErrUnknown       Error = "UNKNOWN the write may or may not have taken effect"
	ErrCrossSlot     Error = "CROSSSLOT keys change together only if they have one {tag}, as in {user:1}:name"
	ErrNoKey         Error = "ERR no such key"
	ErrReplyTooLarge Error = "ERR the values are larger together than a reply may be"
	ErrStringTooLong Error = "ERR string exceeds maximum allowed size (proto-max-bulk-len)"
)

func WrongArity(name string) Error {
	return Error("ERR wrong number of arguments for '" + name + "' command")
}

// UnknownCommand names the command and the beginning of its arguments.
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

// Excerpt is at most the first n bytes of an argument, up to the first that C takes for the end.
func Excerpt(arg []byte, n int) string {
	s, _, _ := strings.Cut(string(arg[:min(n, len(arg))]), "\x00")
	return s
}

const (
	errFloat    Error = "ERR value is not a valid float"
	errInfinite Error = "ERR increment would produce NaN or Infinity"
)
