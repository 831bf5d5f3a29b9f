package program

import (
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/internal/redis/lua"
	"github.com/chordkv/chord/internal/redis/quota"
)

// Most batches run one short command on one key, which costs less than allocating the batch would. A runner therefore
// reuses batches. It reuses nothing that the owner receives, because replies and writes may outlive a batch.

// maxReusedItems limits the capacity of each list in an idle batch.
const maxReusedItems = 512

// reusable is the part of a batch that stays valid for the next one.
type reusable struct {
	runner   *Runner
	scope    *quota.Scope    // an attempt on an account of its own; nil if the runner has no memory limit
	ring     collection.Ring // the method pages
	finished func(error)     // the method end

	arena        *collection.Arena
	spareEntries []*entry
	spareStates  []*state
	lists        [][]byte // holds the keys and arguments of all steps
}

func (r *Runner) allocateBatch() any {
	b := &batch{cfg: &r.cfg, reusable: reusable{runner: r, arena: new(collection.Arena)}}
	b.ring, b.finished = b.pages, b.end
	if r.cfg.Memory != nil {
		b.scope = r.cfg.Memory.NewAccount().Attempt()
	}
	return b
}

func (r *reusable) newEntry() *entry { return takeLast(&r.spareEntries) }

func (r *reusable) newState() *state { return takeLast(&r.spareStates) }

func (r *reusable) freeState(s *state) {
	*s = state{}
	r.spareStates = append(r.spareStates, s)
}

// takeLast removes the last of some zero values from their list, or allocates one if there is none.
func takeLast[T any](list *[]*T) *T {
	n := len(*list)
	if n == 0 {
		return new(T)
	}
	last := (*list)[n-1]
	*list = (*list)[:n-1]
	return last
}

// recycle makes a batch available for another call, unless it has grown large.
func (b *batch) recycle() {
	x := &b.current
	if max(len(b.entries), len(b.spareStates), len(b.results), cap(b.lists), cap(x.Steps), cap(x.Watch), cap(x.operands)) > maxReusedItems {
		return
	}
	for _, e := range b.entries {
		if e.state != nil {
			b.freeState(e.state)
		}
		*e = entry{}
	}
	b.spareEntries = append(b.spareEntries, b.entries...)
	b.arena.Reset()
	clear(b.lists)
	b.lists = b.lists[:0]

	// The remaining lists refer only to the spares, or to compiled scripts. Names stay for Program.decode.
	steps := x.Steps[:cap(x.Steps)]
	for i := range steps {
		steps[i] = Step{Prefix: steps[i].Prefix, Name: steps[i].Name}
	}
	clear(x.Watch[:cap(x.Watch)])
	call := &b.script.call
	*b = batch{
		cfg: b.cfg, reusable: b.reusable, keys: keys{entries: b.entries[:0]}, results: b.results[:0],
		script: script{call: lua.Call{Command: call.Command, Reserve: call.Reserve, Stop: call.Stop}},
		current: execution{
			Program: Program{Steps: x.Steps, Watch: x.Watch},
			scripts: x.scripts, used: x.used, operands: x.operands, values: x.values, key: x.key,
		},
	}
	b.runner.idle.Put(b)
}
