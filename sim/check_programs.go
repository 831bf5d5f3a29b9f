package sim

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/redis/program"
	"github.com/chordkv/chord/node"
)

// This file checks that each program takes effect at most once, and as its client was told. It has two sources. The
// owners report every run of a program, and whether they committed it. Where an owner does not know that, because it
// crashed or lost its quorum, the data decides: every change that clients have seen must come from exactly one run.

// programRun is one execution of a program by an owner.
type programRun struct {
	of        *command
	host      int
	at        time.Duration
	reply     node.Reply
	committed bool // false while the outcome of the commit is unknown
}

func (r *programRun) String() string { return fmt.Sprintf("on %s at %v", addrOf(r.host), r.at) }

// ran records that an owner has run the command's program, and has yet to commit it.
func (c *command) ran(h *Host, reply node.Reply) *programRun {
	reply.Value = slices.Clone(reply.Value)
	run := &programRun{of: c, host: h.Number(), at: h.w.now, reply: reply}
	c.runs = append(c.runs, run)
	return run
}

// ended records the outcome of the run's commit.
func (r *programRun) ended(err error) {
	if r.committed = err == nil; err != nil && !errors.Is(err, node.ErrUnknown) {
		r.of.runs = slices.DeleteFunc(r.of.runs, func(other *programRun) bool { return other == r })
	}
	r.of.checkRuns()
}

// fail reports a violation that concerns the keys of the named object.
func (s *commands) fail(check, name, format string, args ...any) {
	if c := s.r.checker; s.checked && !s.r.over {
		hosts := c.groupHosts(&keyHistory{id: c.placement.Of([]byte(name))})
		c.report(check, name+": "+fmt.Sprintf(format, args...), hosts...)
	}
}

func (c *command) fail(check, format string, args ...any) {
	c.all.fail(check, string(c.Key), format, args...)
}

// checkRuns compares the runs of a program with each other, and with what its client was told.
func (c *command) checkRuns() {
	var applied *programRun
	for _, run := range c.runs {
		if !run.committed || !run.reply.Wrote {
			continue
		}
		if applied != nil {
			c.fail(CheckOnce, "%v was committed twice: %v and %v", c, applied, run)
		}
		applied = run
	}
	replied := func(run *programRun) bool { return bytes.Equal(run.reply.Value, c.reply) }
	switch {
	case c.Outcome == Failed && applied != nil:
		c.fail(CheckRefused, "%v was committed %v, but its client was told that it had no effect: %v", c, applied, c.Err)
	case c.Outcome != Done:
	case applied != nil && !replied(applied):
		c.fail(CheckOnce, "%v was committed %v with the reply %.80q, but its client got %.80q", c, applied, applied.reply.Value, c.reply)
	case !slices.ContainsFunc(c.runs, replied):
		c.fail(CheckOnce, "%v returned %.80q, which is not the reply of any run that may have been committed", c, c.reply)
	}
}

// checkOutcome checks the error, if any, with which a program has ended.
func (c *command) checkOutcome() {
	if c.large && errors.Is(c.Err, node.ErrInvalid) && c.all.r.s.hasFault(faultDowngrade) {
		return
	}
	for _, never := range []error{errReply, node.ErrCorrupt, node.ErrInvalid, node.ErrApart, program.ErrMalformed, program.ErrPanic} {
		if errors.Is(c.Err, never) {
			c.fail(CheckValue, "%v failed: %v", c, c.Err)
		}
	}
	if r := c.all.r; r.s.Checks.Replies && c.reply == nil {
		r.checker.report(CheckReply, fmt.Sprintf("%s: %v got no reply in %d attempts: %q", c.Key, c, c.Attempts, c.Err), c.From)
	}
}

// unexplained returns those of the given effects that no uncertain command can have had. A command has the effects of
// at most one of its runs. If several commands can explain an effect, unexplained assumes that one of them does.
func unexplained(effects []int64, commands []*command) (left []int64) {
	candidates := make(map[int64][]*command)
	options := make(map[*command][][]int64)
	for _, c := range commands {
		if !c.uncertain() {
			continue
		}
		options[c] = c.possibleEffects()
		for _, e := range slices.Concat(options[c]...) {
			if !slices.Contains(candidates[e], c) {
				candidates[e] = append(candidates[e], c)
			}
		}
	}
	required := make(map[*command][]int64) // the effects that only this command can explain
	for _, e := range effects {
		switch list := candidates[e]; len(list) {
		case 0:
			left = append(left, e)
		case 1:
			required[list[0]] = append(required[list[0]], e)
		}
	}
	for _, c := range commands {
		fewest := required[c]
		for _, option := range options[c] {
			rest := slices.DeleteFunc(slices.Clone(required[c]), func(e int64) bool { return slices.Contains(option, e) })
			if len(rest) < len(fewest) {
				fewest = rest
			}
		}
		left = append(left, fewest...)
	}
	return left
}

// possibleEffects returns the effects of each run that may have been committed.
func (c *command) possibleEffects() (options [][]int64) {
	if c.all.writers[c.Number] == nil { // not a program, so the client has decided the effects
		return [][]int64{c.effects(nil)}
	}
	for _, run := range c.runs {
		if replies, err := decodeReplies(run.reply.Value); err == nil && run.reply.Wrote {
			options = append(options, c.effects(replies))
		}
	}
	return options
}

// suspect names a command that has had a run with the given effect, for a report.
func suspect(effect int64, commands []*command) string {
	for _, c := range commands {
		if slices.Contains(slices.Concat(c.possibleEffects()...), effect) {
			return fmt.Sprintf("; it may come from %v, which ended as %v and ran %v", c, c.Outcome, c.runs)
		}
	}
	return ""
}

// audit checks the history of every object at the end of a run.
func (s *commands) audit() {
	for _, name := range s.names {
		s.objects[name].audit()
	}
}

// journalGrace is how long after the last operation on a tag its journal may still exist.
const journalGrace = 10 * time.Second

// readBack reads every object after the ring has recovered, and then checks that no journal is left. It runs on a task
// of the harness.
func (s *commands) readBack() {
	r, c := s.r, s.r.checker
	if !s.checked || len(r.members) == 0 {
		return
	}
	for i, name := range s.names {
		op := &Operation{Number: r.ops, From: r.members[i%len(r.members)], Key: []byte(name), Begin: r.w.Now()}
		r.ops++
		ended := r.w.Host(op.From).Call(func() {
			ctx, cancel := r.w.WithTimeout(context.Background(), defaultTimeout)
			defer cancel()
			s.perform(ctx, op, nil, object.read)
		})
		if err := errors.Join(ended, op.Err); err != nil {
			s.fail(CheckReadBack, name, "after the ring had recovered, a read from %s failed: %v", addrOf(op.From), err)
		}
	}
	if !r.w.WaitFor(func() bool { return c.found != nil || c.journalLeft() == nil }, time.Second, journalGrace) {
		c.report(CheckJournal, fmt.Sprintf("%v after the last read: %v", journalGrace, c.journalLeft()))
	}
}

// journalLeft returns an error if a running server stores a journal.
func (c *Checker) journalLeft() (err error) {
	for i := range c.hosts {
		if !c.hosts[i].running {
			continue
		}
		c.entries(i, func(e node.Entry) {
			if node.IsJournal(e.Key) && !e.Tombstone {
				err = fmt.Errorf("%s still stores the journal %q (version %v)", addrOf(i), e.Key, e.Version)
			}
		})
	}
	return err
}
