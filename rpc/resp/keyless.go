package resp

import (
	"bytes"
	"context"

	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/internal/redis/quota"
)

// Outside a transaction, a command without keys first flushes the pipeline. Inside EXEC, that would commit half of the
// transaction. Such a command therefore runs either before the commit, or afterward, when its turn comes to reply.

// keepsTransactionWhole reports whether EXEC can run a command that has a serve function without first committing the
// commands before it.
func (s *session) keepsTransactionWhole(cmd *command, args [][]byte) bool {
	switch cmd.Name {
	case "select":
		db, err := s.parseDB(args[1])
		return err != nil || db == s.db
	case "flushdb", "flushall":
		return s.checkFlush(args) != nil
	}
	return cmd.listsKeys() || !cmd.usesKeys()
}

// allowedWithWatch is keepsTransactionWhole for a transaction with watched keys.
func (s *session) allowedWithWatch(cmd *command, args [][]byte) bool {
	return s.keepsTransactionWhole(cmd, args) && !cmd.changesProtocol()
}

// changesProtocol reports whether a command can change the client's identity or the form of its replies. The client
// must learn that such a command has run, so EXEC cannot reply that the transaction was discarded.
func (c *command) changesProtocol() bool {
	return c.Name == "hello" || c.Name == "auth" || c.Name == "client|reply"
}

// followsCommit reports whether a command depends on the outcome of the commands before it, or must not affect their
// replies.
func (c *command) followsCommit() bool {
	switch c.Name {
	case "wait", "info", "config|resetstat", "client|reply":
		return true
	}
	return false
}

// addKeyless adds a command of EXEC for which keepsTransactionWhole is true.
func (s *session) addKeyless(ctx context.Context, cmd *command, args [][]byte) {
	p := s.pipeline
	switch {
	case cmd.listsKeys() && len(p.steps) > 0:
		s.addRingListing(ctx, cmd, args)
	case cmd.followsCommit():
		p.calls = append(p.calls, call{late: cmd, args: args})
	case p.execution.noMemory != nil: // its reply would be built only to be dropped
		p.addError(p.execution.noMemory)
	default:
		added := s.serveEarly(ctx, cmd, args)
		added.resp3, p.execution.noMemory = s.RESP3, added.err
		s.noteKeyless(cmd, added.reply)
		// A program has one set of permissions, so a login that changes them does split the transaction.
		if rights := s.currentRights(); !bytes.Equal(rights, p.execution.rights) {
			p.flush(ctx, s)
			p.execution.rights = rights
		}
	}
}

// serveEarly runs a command ahead of those in the pipeline. It adds the reply to the pipeline, and returns that call.
func (s *session) serveEarly(ctx context.Context, cmd *command, args [][]byte) *call {
	from := s.serve(ctx, cmd, args)
	if err := quota.Acquire(ctx, len(s.Out)-from); err != nil {
		s.pipeline.addError(failureOf(err))
	} else {
		s.pipeline.addReply(bytes.Clone(s.Out[from:]), nil)
	}
	s.Out = s.Out[:from]
	return &s.pipeline.calls[len(s.pipeline.calls)-1]
}

// serveLate runs a command that has waited for the commit, and writes its reply. Its steps start at index first.
func (s *session) serveLate(ctx context.Context, c *call, first int) {
	p := s.pipeline
	switch {
	case p.exec.watchChanged: // EXEC drops all replies
	case len(s.Out) > redis.MaxReply:
		s.Fail(redis.ErrReplyTooLarge)
	default:
		p.execution.earlier = p.probedTypes(first, c.steps)
		from := s.serve(ctx, c.late, c.args)
		p.execution.earlier = nil
		s.noteKeyless(c.late, s.Out[from:])
	}
}

// noteKeyless records the outcome of a command from addKeyless. Applications that were written for one Redis expect a
// failed transaction to be one error, so in a single-shard database most side effects do not count.
func (s *session) noteKeyless(cmd *command, reply []byte) {
	outcome := s.pipeline.exec
	if isErrorReply(reply) {
		outcome.addReply(cmd, reply)
	} else if cmd.changesProtocol() || hasLastingEffect(cmd) && !s.singleShard() {
		outcome.sideEffect = true
	}
}
