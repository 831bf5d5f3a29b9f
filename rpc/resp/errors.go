package resp

import (
	"errors"
	"strings"

	"github.com/chordkv/chord/internal/contract/restoring"
	"github.com/chordkv/chord/internal/load"
	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/internal/redis/quota"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
)

const (
	errEmptyKey redis.Error = "ERR empty keys are not supported"
	errReserved redis.Error = "ERR keys that begin with \\x00chord. are reserved for internal use"
	errSilent   redis.Error = "UNAVAILABLE the server that owns the key is not responding, and no other server has taken over yet; nothing was applied"
	errChanging redis.Error = "UNAVAILABLE the collection kept changing while it was being read; nothing was applied. Retry, or give all keys of the command the same hash tag"
	errTooMuch  redis.Error = "ERR the command accesses too many elements of a large collection; read it in parts, for example with HSCAN or LRANGE, or change fewer elements at a time"
)

// failures are the replies when the ring does not execute a command. None has a prefix that makes client libraries
// retry, because they would resend the whole pipeline, including the commands that succeeded.
var failures = [...]redis.Error{
	door.Unknown:     redis.ErrUnknown,
	door.Unavailable: "UNAVAILABLE timed out because the ring is changing, or because this or an earlier command is very large; nothing was applied",
	door.Busy:        "UNAVAILABLE too many concurrent writes to the key; nothing was applied",
	door.Minority:    "UNAVAILABLE the key's owner cannot reach a majority of the servers; nothing was applied",
	door.TooFew:      "UNAVAILABLE too few replicas responded; nothing was applied",
	door.Full:        "OOM no space left in the store",
	door.WrongForm:   redis.ErrWrongType,
	door.Chunked:     redis.ErrChunked,
	door.NotNumber:   redis.ErrInteger,
	door.Overflow:    redis.ErrOverflow,
	door.TooMuch:     redis.ErrReplyTooLarge,
	door.Broken:      "UNAVAILABLE a server cannot read or write its store, or the data is corrupt; nothing was applied",
}

// failureOf returns the reply for an error.
func failureOf(err error) redis.Error {
	if errors.Is(err, node.ErrUnknown) { // first, because the reply for its cause would say that nothing was applied
		return redis.ErrUnknown
	}
	if own := redis.Error(""); errors.As(err, &own) {
		return own
	}
	if errors.Is(err, collection.ErrTooMuch) {
		return errTooMuch
	}
	if quota.Refused(err) {
		return redis.MemoryError(err)
	}
	if errors.Is(err, restoring.ErrIncomplete) {
		return errLoading
	}
	is := door.FailureOf(err)
	if errors.Is(err, node.ErrApart) {
		return errNoTxn
	}
	if is == door.Denied {
		return redis.Error("NOPERM " + err.Error())
	}
	if is == door.Closed {
		return redis.Error("UNAVAILABLE " + door.WhyClosed(err) + "; nothing was applied")
	}
	if is == door.Unavailable && errors.Is(err, node.ErrSilent) {
		return errSilent
	}
	if errors.Is(err, load.ErrOverloaded) {
		return errOverloaded
	}
	if is == door.Invalid {
		// What precedes the reason names servers and internal operations.
		if _, reason, ok := strings.Cut(err.Error(), node.ErrInvalid.Error()+": "); ok {
			if strings.HasPrefix(reason, "the value ") && strings.Contains(reason, "but the limit is") {
				reason += redis.ValueLimitHint
			}
			return redis.Error("ERR " + reason)
		}
	}
	if is == door.Full {
		// The disk may have plenty of space, so the operator needs to know that a database's bound is the cause.
		if _, reason, _ := strings.Cut(err.Error(), node.ErrStoreFull.Error()+": "); strings.Contains(reason, "--evict") {
			return redis.Error("OOM " + reason)
		}
	}
	if errors.Is(err, collection.ErrStale) {
		return errChanging
	}
	if int(is) < len(failures) && failures[is] != "" {
		return failures[is]
	}
	return redis.Error("ERR " + err.Error())
}
