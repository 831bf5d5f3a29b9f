package evict

import (
	"context"
	"slices"

	"github.com/chordkv/chord/internal/base/pace"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// Bounded implements node.Cache.
func (c *Cache) Bounded(key []byte) bool { return c.databaseOf(key) != nil }

// Touch implements node.Cache.
func (c *Cache) Touch(key []byte) {
	if d := c.databaseOf(key); d != nil {
		d.touch(key)
	}
}

// CheckGrowth implements node.Cache.
func (c *Cache) CheckGrowth(put *node.Op) error {
	d := c.databaseOf(put.Key)
	if d == nil {
		return nil
	}
	err := d.budget.checkGrowth(sizeOf(put.Key, put.Value, false))
	if err == nil && len(put.Value) > maxCredit {
		err = d.budget.admitLargeValue(int64(len(put.Value)), len(ring.Tag(put.Key)) < len(put.Key))
	}
	if err != nil {
		d.budget.refused.Add(1)
	}
	return err
}

// MayOverdraw reports whether a script may add data to a key although the key's database is full. It may until the
// database exceeds its share by a quarter.
func (c *Cache) MayOverdraw(key []byte) bool {
	d := c.databaseOf(key)
	if d == nil || !d.budget.active.Load() {
		return true
	}
	limit := d.budget.limit.Load()
	return d.used.Load()-limit < limit/4
}

// claim is the space that one operation needs.
type claim struct {
	db *database // nil if the operation needs no space
	request
	decision
	waits bool // there is no decision yet
}

// claimOf records the use of an operation's keys, and returns the space that the operation needs.
func (c *Cache) claimOf(op *node.Op) (cl claim) {
	if op.Kind == node.OpTxn {
		parts, _ := op.Parts() // the owner rejects an invalid transaction
		for i := range parts {
			if part := c.claimOf(&parts[i]); part.db != nil {
				cl.db, cl.bytes = part.db, cl.bytes+part.bytes
			}
		}
		return cl
	}
	d := c.chargedTo(op.Key, op.Value)
	if d == nil || op.Kind == node.OpDelete || op.Bare || op.Peek {
		return claim{}
	}
	if op.Kind != node.OpProgram { // the owner calls Touch for the keys that a program really uses
		d.touch(op.Key)
	}
	if op.Reads() || op.Kind == node.OpTouch || op.Shrinks || op.Kind == node.OpProgram && op.Floor == 0 {
		return claim{}
	}
	return claim{db: d, request: request{sizeOf(op.Key, op.Value, op.Kind == node.OpManifest), op.Kind == node.OpProgram}}
}

// decideNow admits or refuses an operation, or reports false if the operation must wait.
func (c *Cache) decideNow(cl *claim, key []byte) (ok bool) {
	if cl.db == nil {
		return true
	}
	if cl.decision, ok = cl.db.budget.try(cl.request); ok && cl.reserved > 0 || !cl.db.budget.active.Load() {
		return ok
	}
	if rule := c.server.Placement(); rule == ring.Unplaced || !contains(cl.db.ownedArcs(), rule.Of(key)) {
		// Either the server will reject the operation because it is not the owner, or it has just been elected.
		pace.Wake(c.ownership)
		cl.decision = decision{}
		return true
	}
	if cl.err != nil {
		cl.db.budget.refused.Add(1)
	}
	return ok
}

// await waits for space for some writes.
func (d *database) await(ctx context.Context, r request, writes int) decision {
	d.budget.delayed.Add(int64(writes))
	decided := d.budget.wait(ctx, r)
	if decided.err != nil {
		d.budget.refused.Add(int64(writes))
	}
	return decided
}

func (cl claim) release() {
	if cl.reserved > 0 {
		cl.db.budget.release(cl.reserved)
	}
}

// releaseAll releases the claims of the operations that have ended. It takes a budget's lock only once for
// consecutive operations in one database.
func releaseAll(claims []claim, answers []node.Answer) {
	var sum claim
	for i := range answers {
		cl := &claims[answers[i].Index]
		if cl.reserved > 0 && cl.db != sum.db {
			sum.release()
			sum = claim{db: cl.db}
		}
		sum.reserved += cl.reserved
	}
	sum.release()
}

// Admit implements node.Cache.
func (c *Cache) Admit(ctx context.Context, op *node.Op) (done func(), err error) {
	cl := c.claimOf(op)
	if cl.db == nil {
		return func() {}, nil
	}
	if !c.decideNow(&cl, op.Key) {
		cl.decision = cl.db.await(ctx, cl.request, 1)
	}
	return cl.release, cl.err
}

// group is a part of a batch whose operations start together.
type group struct {
	ops     []node.Op
	indexes []int // in the batch
	claims  []claim
	bytes   int64
}

func (g *group) add(op *node.Op, index int, cl claim) {
	g.ops, g.indexes, g.claims, g.bytes = append(g.ops, *op), append(g.indexes, index), append(g.claims, cl), g.bytes+cl.bytes
}

// accepts reports whether an operation can wait together with the group. Groups are small enough to fit in the
// headroom.
func (g *group) accepts(cl *claim) bool {
	first := &g.claims[0]
	return first.db == cl.db && first.program == cl.program && g.bytes+cl.bytes <= headroom(cl.db.budget.limit.Load())/2
}

// AdmitAll implements node.Cache.
func (c *Cache) AdmitAll(ctx context.Context, ops []node.Op, answer func([]node.Answer), serve node.ServeFunc) {
	var claims []claim // nil if no operation needs space
	for i := range ops {
		if cl := c.claimOf(&ops[i]); cl.db != nil {
			if claims == nil {
				claims = make([]claim, len(ops))
			}
			claims[i] = cl
		}
	}
	if claims == nil {
		serve(ctx, ops, answer)
		return
	}
	admitted := true
	for i := range claims {
		cl := &claims[i]
		cl.waits = !c.decideNow(cl, ops[i].Key)
		admitted = admitted && !cl.waits && cl.err == nil
	}
	if admitted { // the usual case needs no copies of the operations
		serve(ctx, ops, func(answers []node.Answer) {
			releaseAll(claims, answers)
			answer(answers)
		})
		return
	}
	var now group
	var later []*group
	var refused []node.Answer
	for i := range ops {
		switch cl := &claims[i]; {
		case cl.waits:
			if len(later) == 0 || !later[len(later)-1].accepts(cl) {
				later = append(later, new(group))
			}
			later[len(later)-1].add(&ops[i], i, *cl)
		case cl.err != nil:
			refused = append(refused, node.Answer{Index: i, Err: cl.err})
		default:
			now.add(&ops[i], i, *cl)
		}
	}
	for _, g := range later {
		c.server.Go(func() { g.startLater(ctx, answer, serve) })
	}
	if len(refused) > 0 {
		answer(refused)
	}
	if len(now.ops) > 0 {
		now.start(ctx, answer, serve)
	}
}

// startLater waits for space, and then starts the group's operations or refuses them.
func (g *group) startLater(ctx context.Context, answer func([]node.Answer), serve node.ServeFunc) {
	d := g.claims[0].db.await(ctx, request{g.bytes, g.claims[0].program}, len(g.ops))
	if d.err != nil {
		refused := make([]node.Answer, len(g.ops))
		for i, index := range g.indexes {
			refused[i] = node.Answer{Index: index, Err: d.err}
		}
		answer(refused)
		return
	}
	for i := range g.claims {
		g.claims[i].reserved = min(g.claims[i].bytes, d.reserved)
		d.reserved -= g.claims[i].reserved
	}
	g.start(ctx, answer, serve)
}

// start executes the group's operations, and releases the space of each when it has ended.
func (g *group) start(ctx context.Context, answer func([]node.Answer), serve node.ServeFunc) {
	serve(ctx, g.ops, func(answers []node.Answer) {
		releaseAll(g.claims, answers)
		answers = slices.Clone(answers)
		for i := range answers {
			answers[i].Index = g.indexes[answers[i].Index]
		}
		answer(answers)
	})
}
