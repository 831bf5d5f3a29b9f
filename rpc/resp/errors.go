package resp

import (
	"errors"
	"fmt"
	"strings"

	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
)

// failure is an error as clients get it: a word in capitals that their programs test for, then the text. It is that of
// Redis to the letter where Redis has one.
type failure string

func (f failure) Error() string { return string(f) }

const (
	errSyntax    failure = "ERR syntax error"
	errInteger   failure = "ERR value is not an integer or out of range"
	errOverflow  failure = "ERR increment or decrement would overflow"
	errWrongType failure = "WRONGTYPE Operation against a key holding the wrong kind of value"
	errBlocks    failure = "ERR the value is a large one, which is kept in blocks"
	errEmptyKey  failure = "ERR an empty key is not possible here"
	errReserved  failure = "ERR keys that begin with \\x00chord. are the ring's own"
	errUnknown   failure = "UNKNOWN the write may or may not have taken effect"
	errSilent    failure = "UNAVAILABLE the process that owns the key does not answer, and is replaced within seconds; nothing was applied"
	errTooMuch   failure = "ERR this is too much of a large collection at once: read it in parts, as by HSCAN or LRANGE, or change less at a time"
)

func wrongNumber(name string) failure {
	return failure("ERR wrong number of arguments for '" + name + "' command")
}

// unknownCommand names the command and the beginning of its arguments.
func unknownCommand(args [][]byte) failure {
	var shown strings.Builder
	for _, a := range args[1:] {
		if shown.Len() >= 128 {
			break
		}
		fmt.Fprintf(&shown, "'%s' ", short(a, 128-shown.Len()))
	}
	return failure("ERR unknown command '" + short(args[0], 128) + "', with args beginning with: " + shown.String())
}

// short is at most the first n bytes of an argument, up to the first that C takes for the end.
func short(arg []byte, n int) string {
	s, _, _ := strings.Cut(string(arg[:min(n, len(arg))]), "\x00")
	return s
}

// failures are what clients are told when the ring does not carry out a command. No word here makes them repeat it by
// themselves: they would repeat the whole pipeline around it, with what has succeeded.
var failures = [...]failure{
	door.Unknown:     errUnknown,
	door.Unavailable: "UNAVAILABLE not done in time: the ring is changing, or the command is too large; nothing was applied",
	door.Busy:        "UNAVAILABLE others keep changing the key; nothing was applied",
	door.Minority:    "UNAVAILABLE in the minority of the cluster; nothing was applied",
	door.TooFew:      "UNAVAILABLE too few copies answered; nothing was applied",
	door.Full:        "OOM no space left in the store",
	door.WrongForm:   errWrongType,
	door.Chunked:     errBlocks,
	door.NotNumber:   errInteger,
	door.Overflow:    errOverflow,
	door.TooMuch:     "ERR the values are larger together than a reply may be",
	door.Broken:      "UNAVAILABLE a process cannot read or write its store; nothing was applied",
}

func failureOf(err error) failure {
	if own := failure(""); errors.As(err, &own) {
		return own
	}
	if errors.Is(err, collection.ErrTooMuch) {
		return errTooMuch
	}
	is := door.FailureOf(err)
	if is == door.Denied {
		return failure("NOPERM " + err.Error())
	}
	if is == door.Closed {
		return failure("UNAVAILABLE " + door.WhyClosed(err) + "; nothing was applied")
	}
	if is == door.Unavailable && errors.Is(err, node.ErrSilent) {
		return errSilent
	}
	if is == door.Invalid {
		return failure("ERR " + strings.TrimPrefix(err.Error(), node.ErrInvalid.Error()+": "))
	}
	if int(is) < len(failures) && failures[is] != "" {
		return failures[is]
	}
	return failure("ERR " + err.Error())
}
