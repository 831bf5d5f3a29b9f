package resp

import (
	"errors"
	"strings"

	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
)

const (
	errEmptyKey redis.Error = "ERR an empty key is not possible here"
	errReserved redis.Error = "ERR keys that begin with \\x00chord. are the ring's own"
	errSilent   redis.Error = "UNAVAILABLE the process that owns the key does not answer, and is replaced within seconds; nothing was applied"
	errTooMuch  redis.Error = "ERR this is too much of a large collection at once: read it in parts, as by HSCAN or LRANGE, or change less at a time"
)

// failures are what clients are told when the ring does not carry out a command. No word here makes them repeat it by
// themselves: they would repeat the whole pipeline around it, with what has succeeded.
var failures = [...]redis.Error{
	door.Unknown:     redis.ErrUnknown,
	door.Unavailable: "UNAVAILABLE not done in time: the ring is changing, or the command is too large; nothing was applied",
	door.Busy:        "UNAVAILABLE others keep changing the key; nothing was applied",
	door.Minority:    "UNAVAILABLE in the minority of the cluster; nothing was applied",
	door.TooFew:      "UNAVAILABLE too few copies answered; nothing was applied",
	door.Full:        "OOM no space left in the store",
	door.WrongForm:   redis.ErrWrongType,
	door.Chunked:     redis.ErrChunked,
	door.NotNumber:   redis.ErrInteger,
	door.Overflow:    redis.ErrOverflow,
	door.TooMuch:     redis.ErrReplyTooLarge,
	door.Broken:      "UNAVAILABLE a process cannot read or write its store; nothing was applied",
}

func failureOf(err error) redis.Error {
	if own := redis.Error(""); errors.As(err, &own) {
		return own
	}
	if errors.Is(err, collection.ErrTooMuch) {
		return errTooMuch
	}
	is := door.FailureOf(err)
	if is == door.Denied {
		return redis.Error("NOPERM " + err.Error())
	}
	if is == door.Closed {
		return redis.Error("UNAVAILABLE " + door.WhyClosed(err) + "; nothing was applied")
	}
	if is == door.Unavailable && errors.Is(err, node.ErrSilent) {
		return errSilent
	}
	if is == door.Invalid {
		return redis.Error("ERR " + strings.TrimPrefix(err.Error(), node.ErrInvalid.Error()+": "))
	}
	if int(is) < len(failures) && failures[is] != "" {
		return failures[is]
	}
	return redis.Error("ERR " + err.Error())
}
