package resp

import (
	"bytes"
	"cmp"
	"errors"

	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/internal/redis/program"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
)

// execOutcome tracks what the commands of an EXEC have done. Clients take an array from EXEC as success and rarely look
// for errors inside it, so an EXEC that the ring did not apply must fail as a whole.
type execOutcome struct {
	watchChanged bool        // a watched key had changed
	applied      bool        // a command that can have an effect has succeeded
	sideEffect   bool        // a command without keys has changed the connection or the server
	unknown      bool        // a write may have taken effect
	failure      redis.Error // the first failure that certainly had no effect
}

// aborted reports whether the ring has refused a command, and certainly nothing has been applied so far.
func (o *execOutcome) aborted() bool {
	return o.watchChanged || o.failure != "" && !o.applied && !o.unknown
}

// addSteps records the outcome of a pipeline's steps.
func (o *execOutcome) addSteps(p *pipeline, answers []node.Answer) {
	for i := range p.steps {
		if st := &p.steps[i]; st.group != nil {
			o.add(st.group.err, st.group.result.Modified)
		} else {
			o.add(answers[i].Err, st.answer != nil)
		}
	}
	for _, w := range p.watch { // a watched key need not have steps
		o.add(w.group.err, false)
	}
}

func (o *execOutcome) add(err error, writes bool) {
	switch is := door.FailureOf(err); {
	case err == nil:
		o.applied = o.applied || writes
	case errors.Is(err, program.ErrChanged):
		o.watchChanged = true
	case is == door.Unknown:
		o.unknown = true
	case is == door.Refused, is == door.WrongForm, is == door.Chunked, is == door.NotNumber, is == door.Overflow:
		// The command ran, and its reply stays in the array, as in Redis.
	default:
		o.failure = cmp.Or(o.failure, failureOf(err))
	}
}

// addReply records the outcome of a command that bypassed the pipeline.
func (o *execOutcome) addReply(cmd *command, reply []byte) {
	text, failed := bytes.CutPrefix(reply, []byte("-"))
	switch prefix, _, _ := bytes.Cut(text, []byte(" ")); {
	case !failed:
		o.applied = o.applied || hasLastingEffect(cmd)
	case string(prefix) == "UNKNOWN":
		o.unknown = true
	case string(prefix) == "UNAVAILABLE", string(prefix) == "OOM":
		o.failure = cmp.Or(o.failure, redis.Error(bytes.TrimSpace(text)))
	}
}

// hasLastingEffect reports whether a command that bypasses the pipeline changes something that a failed EXEC does not
// restore. It does restore the selected database and the read level.
func hasLastingEffect(cmd *command) bool {
	switch cmd.Name {
	case "auth", "hello", "client|setname", "client|setinfo", "client|reply", "client|kill", "config|resetstat",
		"client|no-touch", "config|set", "slowlog|reset",
		"script|load", "script|flush":
		return true
	}
	return cmd.Flags&(redis.Write|redis.PubSub) != 0
}

// replaceReply replaces the array that starts at offset from with a single reply, unless the transaction was applied at
// least in part. It reports whether it did.
func (o *execOutcome) replaceReply(w *redis.Reply, from int) bool {
	switch {
	case o.watchChanged:
		w.Out = w.Out[:from]
		w.NullArray()
	case o.sideEffect:
		return false
	case o.aborted():
		w.Out = w.Out[:from]
		w.Fail("EXECABORT Transaction discarded because of: " + o.failure)
	case o.unknown && !o.applied:
		w.Out = w.Out[:from]
		w.Fail(redis.ErrUnknown)
	default:
		return false
	}
	return true
}
