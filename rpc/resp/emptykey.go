package resp

import (
	"context"
	"slices"

	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/internal/redis/program"
	"github.com/chordkv/chord/node"
)

// The empty key cannot be stored, so it never exists. Clients name it by accident, as in an MGET of unset variables, and
// the commands that only read or delete keys then treat it as missing. It has no owner, and gets no step.

// miss is the part of a command that concerns the empty key.
type miss struct {
	before int // the number of the command's steps that precede it
	do     redis.Change
}

// addMiss appends a miss to a call. args starts with the key.
func (c *call) addMiss(args [][]byte) (err error) {
	m := miss{before: c.steps}
	m.do, err = c.cmd.ParseKey(args)
	c.misses = append(c.misses, m)
	return err
}

// mergeMisses writes the replies to the misses that precede a step of the call, and removes them.
func (c *call) mergeMisses(w *redis.Reply, merger *redis.Merger, step int) {
	for ; len(c.misses) > 0 && c.misses[0].before == step; c.misses = c.misses[1:] {
		at := len(w.Out)
		c.misses[0].do(redis.NewValue(redis.Backing{}, new(node.Result), 0), w)
		merger.Add(w, at)
	}
}

// getAll is door.Keys.DoAll for the result of session.gets, in which the empty key is nil.
func (d *Door) getAll(ctx context.Context, gets []node.Op) []node.Answer {
	isEmpty := func(op node.Op) bool { return op.Key == nil }
	if !slices.ContainsFunc(gets, isEmpty) {
		return d.keys.DoAll(ctx, gets)
	}
	answers, got := make([]node.Answer, len(gets)), d.keys.DoAll(ctx, slices.DeleteFunc(slices.Clone(gets), isEmpty))
	for i, op := range gets {
		if !isEmpty(op) {
			answers[i], got = got[0], got[1:]
		}
	}
	return answers
}

// addUnrouted adds the reply to a query that names only the empty key.
func (s *session) addUnrouted(ctx context.Context, args [][]byte) {
	s.probe(ctx, program.Step{Kind: program.Command, Args: args, ReadOnly: true})
}
