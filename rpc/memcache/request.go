package memcache

import (
	"errors"
	"strings"

	"github.com/chordkv/chord/internal/load"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
	"github.com/chordkv/chord/rpc/internal/item"
)

// request is what a command asks of one key, or an answer that needs no ring.
type request struct {
	op         node.Op    // with Kind 0 and without edit: nothing
	edit       *item.Edit // instead of op, which still has its key and value: what is written depends on what is there
	increments bool       // the edit is a count whose reply an increment can provide
	quiet      bool       // no client waits for the outcome
	tally      *tally
	metric     *door.Command // nil: it is a part of another one

	result node.Result
	err    error

	reply  func(s *session, q *request, out []byte) []byte // what the client reads, in its protocol; nil: nothing
	name   []byte                                          // the key as the client wrote it, valid until Serve returns
	text   string                                          // of an answer that is known already
	words  *words                                          // of a classic command
	meta   *meta                                           // of a meta command
	packet packet                                          // of the binary protocol
}

// outcome is how a request ended, as all protocols of memcached know it.
type outcome uint8

const (
	done      outcome = iota
	missing           // the key has no value
	exists            // it has one, or another than the client knows
	notNumber         // it has one that does not count
	failed            // none of these
)

func (q *request) outcome() outcome {
	if q.err == nil {
		if q.op.Kind == node.OpGet && !q.result.Found {
			return missing
		}
		return done
	}
	switch door.FailureOf(q.err) {
	case door.NotNumber:
		return notNumber
	case door.Refused:
		var c *node.ConditionError
		if q.op.If == node.IfAbsent || errors.As(q.err, &c) && c.Conflict == node.Changed {
			return exists
		}
		return missing
	}
	return failed
}

const nothingApplied = ", nothing applied"

// trouble says why a request has failed. No client repeats a command by itself after that.
func (q *request) trouble() string {
	switch door.FailureOf(q.err) {
	case door.Unknown:
		return "SERVER_ERROR outcome unknown"
	case door.Busy:
		return "SERVER_ERROR too many concurrent writes to the key" + nothingApplied
	case door.Minority:
		return "SERVER_ERROR the server that owns the key cannot reach a majority of the cluster"
	case door.Closed:
		return "SERVER_ERROR " + door.WhyClosed(q.err)
	case door.TooFew:
		return "SERVER_ERROR too few replicas responded"
	case door.TooMuch:
		return noReplyMemory
	case door.Full:
		return "SERVER_ERROR out of memory storing object"
	case door.Invalid:
		if q.outgrowsLimit() {
			return tooLarge
		}
		return "SERVER_ERROR " + q.err.Error() // for example flags while there are older processes
	case door.Denied:
		return "CLIENT_ERROR " + q.err.Error()
	case door.WrongForm:
		return "SERVER_ERROR the key holds a Redis collection"
	case door.Chunked:
		return "SERVER_ERROR the stored value is too large for this command"
	case door.Broken:
		return "SERVER_ERROR storage failure"
	}
	if errors.Is(q.err, load.ErrOverloaded) {
		return "SERVER_ERROR the server is overloaded" + nothingApplied
	}
	return "SERVER_ERROR try again" + nothingApplied
}

// refused returns the error for a conflict, or nil for 0.
func refused(c node.Conflict) error {
	if c == 0 {
		return nil
	}
	return &node.ConditionError{Conflict: c, Found: c != node.Missing}
}

// replaces reports whether the request writes a value whatever is there.
func (q *request) replaces() bool {
	return q.edit == nil && q.op.Kind == node.OpPut && q.op.If == node.Always
}

func (q *request) appends() bool { return q.op.Kind == node.OpAppend || q.op.Kind == node.OpPrepend }

// outgrowsLimit reports whether the size of its value is why a request was invalid. The ring's limit can be lower than
// Config.MaxValue, for example during an upgrade.
func (q *request) outgrowsLimit() bool {
	return q.appends() || strings.Contains(q.err.Error(), "the value has")
}
