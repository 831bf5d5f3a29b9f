package resp

import (
	"bytes"
	"context"
	"slices"

	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/internal/redis/program"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/door"
	rpcclient "github.com/chordkv/chord/rpc/internal/client"
)

// plan divides the steps of a pipeline into single operations and programs. All steps on a key are either in one
// program or in none, so their order survives retries.
type plan struct {
	atOwner bool      // see Config.Programs
	ops     []node.Op // step.index refers to them
	groups  []*group
}

// group is the steps of one pipeline that form one program. They use one key, or several keys of one hash tag.
type group struct {
	steps    []*step
	program  program.Program
	keys     [][]byte // those that are known in advance; the program goes to the owner of the first
	mayWrite bool
	writer   uint64 // see node.Op.Writer
	partial  bool   // other groups have steps on the same keys; see runSeparately
	budget   int    // limits the replies in a wide pipeline, and is otherwise 0

	local       bool // the program must run on this server, by compare-and-set
	yields      int  // how often it has waited for blocked clients
	withSources bool // the owner does not have all of the scripts
	unanswered  bool // of a blocking command: the current request has been sent before

	result program.Result
	acks   int
	origin uint64 // see originOf
	err    error
}

// grow makes room for more steps.
func (g *group) grow(steps int) {
	g.steps, g.keys, g.program.Steps = slices.Grow(g.steps, steps), slices.Grow(g.keys, steps), slices.Grow(g.program.Steps, steps)
}

// add appends a step, whose first key in the ring is key.
func (g *group) add(s *session, st *step, key []byte) {
	st.group, st.index, g.writer = g, len(g.steps), s.tracker.writer()
	g.steps, g.mayWrite = append(g.steps, st), g.mayWrite || !st.readOnly()
	if st.whole != nil {
		g.program.Steps, g.keys = append(g.program.Steps, st.whole.Step), append(g.keys, st.whole.keys...)
		return
	}
	part := program.Step{Kind: program.Part, RESP3: st.resp3, Prefix: prefixes[st.db], Name: st.cmd.Name, Args: st.args}
	g.program.Steps, g.keys = append(g.program.Steps, part), append(g.keys, key)
}

// singleShard reports whether the program uses a single-shard database.
func (g *group) singleShard() bool { return door.SingleShard(door.DatabaseOf(g.keys[0])) }

// onlyCaches reports whether the program may write, but only through [redis.Command.Cache]. The group of a blocking
// command has a program but no steps, and its writes are real.
func (g *group) onlyCaches() bool {
	writes := func(st *step) bool { return !st.readOnly() && st.cmd.Cache == nil }
	return g.mayWrite && len(g.steps) > 0 && !slices.ContainsFunc(g.steps, writes)
}

// forbidWrites makes the program read-only.
func (g *group) forbidWrites() {
	g.mayWrite = false
	for i := range g.program.Steps {
		g.program.Steps[i].ReadOnly = true
	}
}

// keyUse summarizes the steps on one key, or on a hash tag whose steps must be in one program.
type keyUse struct {
	key           []byte
	reads, writes int
	readsValue    bool
	deletes       bool
	inProgram     bool
	group         *group
	get           int // one more than the index of the operation that its reads share
}

// fasterAsProgram reports whether steps that could be single operations should form a program. As single operations,
// the steps on a key that changes take one round trip each.
func (u *keyUse) fasterAsProgram(ctx context.Context, s *session, atOwner bool) bool {
	switch {
	case u.writes == 0 || u.reads+u.writes == 1:
		return false
	case u.reads > 1:
		return true
	case u.deletes && (u.writes <= 2 || s.door.cfg.Channels.Heeded()): // a program that creates and deletes a key sends no del event
		return false
	}
	// Compare-and-set takes two round trips too, and a program needs the permission to read.
	return atOwner && s.door.keys.Changes(ctx, u.key)
}

// plan returns nil if each step is simply its own operation.
func (p *pipeline) plan(ctx context.Context, s *session) *plan {
	atOwner := s.door.atOwner()
	p.budgetGets(s)
	switch {
	case p.watch != nil, p.inOrder(s):
	case len(p.steps) == 1 && p.needsProgram(0, atOwner), len(p.steps) > 1 && p.atomic && p.oneKey():
		pl := p.newPlan(atOwner)
		g := p.newGroup()
		for i := range p.steps {
			g.add(s, &p.steps[i], p.ops[i].Key)
		}
		return pl
	case len(p.steps) <= 1:
		return nil
	case !p.atomic && !p.mixed && p.onlyOperations(atOwner) && rpcclient.DistinctKeys(p.ops):
		return nil
	}
	uses, useOf, simple := p.keyUses(ctx, s, atOwner)
	if simple {
		return nil
	}
	pl := p.newPlan(atOwner)
	groupOf := func(u *keyUse) *group {
		if u.group == nil {
			u.group = p.newGroup()
		}
		return u.group
	}
	if len(uses) == 1 && uses[0].inProgram {
		groupOf(&uses[0]).grow(len(p.steps))
	}
	for _, w := range p.watch { // EXEC has checked that all keys have one hash tag
		w.group = groupOf(&uses[0])
		w.group.keys = append(w.group.keys, w.key)
		w.group.program.Watch = append(w.group.program.Watch, program.Watch{Key: w.key, Found: w.found, Version: w.version})
	}
	for i := range p.steps {
		switch st, u := &p.steps[i], &uses[useOf[i]]; {
		case u.inProgram:
			groupOf(u).add(s, st, p.ops[i].Key)
		case u.writes == 0 && u.get > 0:
			st.index = u.get - 1
			pl.ops[st.index].Bare = pl.ops[st.index].Bare && p.ops[i].Bare
			pl.ops[st.index].Peek = pl.ops[st.index].Peek && p.ops[i].Peek
			pl.ops[st.index].Budget = max(pl.ops[st.index].Budget, p.ops[i].Budget)
		default:
			st.index, pl.ops = len(pl.ops), append(pl.ops, p.ops[i])
			u.get = len(pl.ops)
		}
	}
	return pl
}

// newPlan returns the pipeline's plan, which is empty.
func (p *pipeline) newPlan(atOwner bool) *plan {
	p.planned.atOwner = atOwner
	return &p.planned
}

// newGroup adds an empty group to the pipeline's plan.
func (p *pipeline) newGroup() *group {
	g := &p.firstGroup
	if len(p.planned.groups) > 0 {
		g = new(group)
	}
	p.planned.groups = append(p.planned.groups, g)
	return g
}

// resetPlan empties the plan and its first group, and keeps their memory for the next commands.
func (p *pipeline) resetPlan() {
	if g := &p.firstGroup; len(p.planned.groups) > 0 {
		*g = group{steps: emptied(g.steps), keys: emptied(g.keys), program: program.Program{Steps: emptied(g.program.Steps)}}
	}
	p.planned = plan{groups: emptied(p.planned.groups)}
}

// oneKey reports whether all steps have the same first key.
func (p *pipeline) oneKey() bool {
	for i := range p.ops {
		if !bytes.Equal(p.ops[i].Key, p.ops[0].Key) {
			return false
		}
	}
	return true
}

// onlyOperations reports whether no step needs a program.
func (p *pipeline) onlyOperations(atOwner bool) bool {
	for i := range p.steps {
		if p.needsProgram(i, atOwner) {
			return false
		}
	}
	return true
}

// keyUses returns the uses of the pipeline's keys, and the index of the use for each step. simple reports that no step
// is in a program or shares an operation.
func (p *pipeline) keyUses(ctx context.Context, s *session, atOwner bool) (uses []keyUse, useOf []int, simple bool) {
	useOf = make([]int, len(p.steps))
	if p.watch != nil || p.inOrder(s) {
		return []keyUse{{inProgram: true}}, useOf, false
	}
	uses, simple = make([]keyUse, 0, len(p.steps)), true
	byKey, byTag := make(map[string]int, len(p.steps)), p.atomicTags(ctx, s)
	var tag []byte
	for i := range p.steps {
		st, key := &p.steps[i], p.ops[i].Key
		index, name, wholeTag := byKey, key, false
		if byTag != nil {
			tag = appendTag(tag[:0], st.db, key)
			if _, wholeTag = byTag[string(tag)]; wholeTag {
				index, name = byTag, tag
			}
		}
		if index[string(name)] == 0 {
			uses = append(uses, keyUse{})
			index[string(name)] = len(uses)
		}
		useOf[i] = index[string(name)] - 1
		u := &uses[useOf[i]]
		if st.readOnly() {
			u.reads, u.readsValue = u.reads+1, u.readsValue || !p.ops[i].Bare
		} else {
			u.writes, u.deletes = u.writes+1, u.deletes || p.ops[i].Kind == node.OpDelete
			// The write would destroy a value that the read has yet to fetch, from pages or after an overflow.
			u.inProgram = u.inProgram || u.readsValue
		}
		u.key = key
		u.inProgram = u.inProgram || p.needsProgram(i, atOwner) || (wholeTag || p.atomic || st.exec != nil) && u.reads+u.writes > 1
	}
	for i := range uses {
		u := &uses[i]
		u.inProgram = u.inProgram || u.fasterAsProgram(ctx, s, atOwner)
		simple = simple && !u.inProgram && u.reads <= 1
	}
	return uses, useOf, simple
}

// appendTag appends the database and the hash tag of a key, or nothing if the key has no tag.
func appendTag(b []byte, db uint8, key []byte) []byte {
	if tag := ring.Tag(key); len(tag) < len(key) {
		return append(append(b, db), tag...)
	}
	return b
}

// atomicTags returns, as the keys of a map, the hash tags whose steps must all be in one program; see appendTag. Those
// are the tags of scripts, multi-key commands and ordered steps, and the tag of an EXEC that uses no other.
func (p *pipeline) atomicTags(ctx context.Context, s *session) (tags map[string]int) {
	var some, tag []byte
	add := func(i int) {
		tag = appendTag(tag[:0], p.steps[i].db, p.ops[i].Key)
		if _, known := tags[string(tag)]; !known && len(tag) > 0 {
			if tags == nil {
				tags = make(map[string]int)
			}
			tags[string(tag)], some = 0, p.ops[i].Key
		}
	}
	var keys [][]byte
	for i := range p.steps {
		if st := &p.steps[i]; st.whole != nil || st.ordered || p.mixed && st.ordersShard(s) {
			add(i)
		}
		if p.atomic {
			keys = append(keys, p.ops[i].Key)
		}
	}
	if severalKeys(keys) && redis.OneTag(keys) {
		add(0)
	}
	// In a mixed pipeline, atomicity must not depend on a request that can fail. Its session has checked hasTxns.
	if tags == nil || !p.mixed && !s.supportsTxn(ctx, some) {
		return nil
	}
	return tags
}

// needsProgram reports whether a step cannot be a single operation, or is better off at the owner. The owner can read a
// large collection while it changes, and sends only the reply instead of the value.
func (p *pipeline) needsProgram(i int, atOwner bool) bool {
	st := &p.steps[i]
	if st.whole != nil || !st.readOnly() {
		return st.answer == nil
	}
	return atOwner && p.ops[i].Level == node.LevelQuorum && p.readsPages(i) && !p.ops[i].Peek
}

// readsPages reports whether a read-only step looks at the elements of a collection.
func (p *pipeline) readsPages(i int) bool {
	group := p.steps[i].cmd.Group
	return !p.ops[i].Bare && group != "string" && group != "bitmap"
}
