package resp

import (
	"context"
	"slices"

	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/internal/redis"
)

// MULTI, EXEC, SELECT and CLIENT CACHING are barriers: the commands before a barrier take effect before those after it.
// The steps of a pipeline run concurrently, so a pipeline may span a barrier only in two cases:
//
//   - All steps are reads.
//   - All steps use one hash tag of one database. They then form one program, which keeps their order.
//
// Any other command waits until the pipeline has been flushed.

// stepSummary describes the first steps of a pipeline, so that each step is examined only once.
type stepSummary struct {
	steps  int
	writes bool
	apart  bool // they cannot form one program
}

// ordering says how a command keeps its place after a barrier.
type ordering uint8

const (
	concurrent  ordering = iota // it needs no order
	sameProgram                 // it must be in one program with the earlier steps
	afterFlush                  // the earlier steps must finish first
)

// orderingOf returns the ordering of the next command in a pipeline that has steps before a barrier.
func (s *session) orderingOf(cmd *command, args [][]byte) ordering {
	queued := s.tx.open && cmd.mode&immediate == 0
	if queued || cmd.mode&prospective != 0 {
		return concurrent
	}
	var keys [][]byte
	var onlyReads, joins bool
	if cmd.Name == "exec" {
		keys, onlyReads, joins = s.execKeys()
	} else {
		keys, joins = s.joinedKeys(cmd, args)
		onlyReads = cmd.Flags&redis.ReadOnly != 0
	}
	switch earlier := s.pipeline.summarize(); {
	case joins && cmd.mode&stateless != 0, onlyReads && !earlier.writes:
		return concurrent
	case !joins, earlier.apart, !s.pipeline.fitsProgram(s.db, keys...):
		return afterFlush
	}
	return sameProgram
}

// summarize returns the summary of all steps.
func (p *pipeline) summarize() stepSummary {
	for sum := &p.summary; sum.steps < len(p.steps); sum.steps++ {
		st := &p.steps[sum.steps]
		sum.writes = sum.writes || st.cmd.Flags&redis.ReadOnly == 0
		sum.apart = sum.apart || !p.fitsProgram(int(st.db), p.nameOf(sum.steps))
	}
	return p.summary
}

// fitsProgram reports whether steps on the keys of a database can be in one program with the first step.
func (p *pipeline) fitsProgram(db int, keys ...[]byte) bool {
	otherTag := func(key []byte) bool { return !redis.OneTag([][]byte{p.nameOf(0), key}) }
	return db == int(p.steps[0].db) && (keyspace.SingleShard(db) || !slices.ContainsFunc(keys, otherTag))
}

// nameOf returns the first key of a step, without the prefix of its database.
func (p *pipeline) nameOf(step int) []byte {
	return p.ops[step].Key[len(prefixes[p.steps[step].db]):]
}

// keepOrder prepares the pipeline for the next command, and reports whether it had to flush the pipeline.
func (s *session) keepOrder(ctx context.Context, cmd *command, args [][]byte) (flushed bool) {
	switch s.orderingOf(cmd, args) {
	case sameProgram:
		s.pipeline.steps[0].ordered = true
	case afterFlush:
		s.pipeline.flush(s.visitor.Context(ctx), s)
		return true
	}
	return false
}
