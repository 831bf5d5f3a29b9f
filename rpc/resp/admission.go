package resp

import (
	"bytes"
	"errors"
	"strings"

	"github.com/chordkv/chord/internal/load"
	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/internal/redis/quota"
)

const (
	errOverloaded redis.Error = "UNAVAILABLE the server is overloaded; nothing was applied"
	errLate       redis.Error = "UNAVAILABLE this or an earlier command timed out while the server was paused; nothing was applied"
)

// admit decides whether the run takes a command. A transaction is admitted as a whole, by its EXEC.
func (s *session) admit(cmd *command, args [][]byte, size int) load.Verdict {
	admission := s.pipeline.admission
	if len(s.pipeline.steps) == 0 {
		admission.Settle()
	}
	var cost load.Cost
	var writes bool
	switch {
	case !s.visitor.Known(), !cmd.oneStep && cmd.changesSession():
	case !s.tx.open:
		if cmd.ParseOp == nil && !cmd.brief { // its reply may be as large as the previous ones, but is not replicated
			size += 1 << s.replyBits / 4
		}
		cost, writes = s.door.costOf(cmd, args, size), cmd.writes()
	case cmd.Name == "exec" && s.tx.queue != nil && !s.tx.unguarded:
		cost, writes = s.tx.queue.cost, s.tx.precedesWrites
	}
	if writes {
		return admission.AdmitWrite(cost, s.awaitsReply())
	}
	return admission.Admit(cost, s.awaitsReply())
}

// awaitsReply reports whether the next command gets a reply. CLIENT REPLY SKIP has flushed the pipeline, so it concerns
// the pipeline's first command.
func (s *session) awaitsReply() bool {
	return s.silent == replies || s.silent == skipThis && len(s.pipeline.calls) > 0
}

// writes reports whether a command changes what other clients see, so that its order among such commands matters.
func (c *command) writes() bool {
	return c.countsAsWrite() || c.Flags&redis.PubSub != 0 && (c.Name == "publish" || c.Name == "spublish")
}

// precedesWrites reports whether later writes may depend on a command, so that they must not run without it.
func (c *command) precedesWrites() bool {
	return c.writes() || hasLastingEffect(c) || c.changesSession()
}

// changesSession reports whether a command changes how the connection's later commands are understood. It is never
// refused, whatever it costs. WATCH is the exception, because a transaction can fail in its place.
func (c *command) changesSession() bool {
	switch c.Group {
	case "connection":
		return c.mode&stateless == 0 && c.Name != "client|list"
	case "transactions":
		return c.Name != "watch" && c.Name != "exec"
	case "cluster":
		return c.Name == "readonly" || c.Name == "readwrite" || c.Name == "asking"
	}
	return false
}

// refuse returns the error for a command that has not been admitted.
func (s *session) refuse(cmd *command) error {
	reason := s.pipeline.admission.Reason()
	if cmd.countsAsWrite() || cmd.Name == "exec" {
		s.failures |= lastWriteFailed
	}
	reply := failureOf(reason)
	if errors.Is(reason, load.ErrLate) {
		reply = errLate
	}
	if cmd.Name == "exec" {
		s.tx.end(s.door)
		return "EXECABORT Transaction discarded because of: " + reply
	}
	return reply
}

// noteRejected keeps later commands from relying on one that has been rejected through no fault of the client.
func (s *session) noteRejected(cmd *command, err error) {
	reply, _ := errors.AsType[redis.Error](err)
	unavailable := strings.HasPrefix(string(reply), "UNAVAILABLE ")
	switch {
	case cmd == nil || s.tx.open: // EXEC will fail
	case cmd.Name == "watch":
		s.tx.unguarded = s.tx.unguarded || unavailable || reply == errLoading || reply == redis.MemoryError(quota.ErrTooLarge)
	case unavailable && cmd.precedesWrites():
		s.pipeline.admission.Stop(reply)
	}
}

// noteUnparsed is noteRejected for a request whose arguments could not be stored.
func (s *session) noteUnparsed(request []byte, err error) {
	const watch = "$5\r\nwatch\r\n"
	_, args, _ := bytes.Cut(request, []byte("\n"))
	switch {
	case !quota.Refused(err) || s.tx.open:
	case len(args) >= len(watch) && bytes.EqualFold(args[:len(watch)], []byte(watch)):
		s.tx.unguarded = true
	case errors.Is(err, quota.ErrExhausted):
		s.pipeline.admission.Stop(err)
	}
}
