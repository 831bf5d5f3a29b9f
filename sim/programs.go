package sim

import (
	"context"
	"encoding/binary"
	"slices"
	"strings"
	"time"

	"github.com/chordkv/chord/internal/dataformat/redo"
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/internal/redis/program"
	"github.com/chordkv/chord/node"
)

// smallSizes are the size limits of simulated collections. With chordd's limits, a run would need thousands of elements
// to split a collection into pages, write pages back from the head, and relocate them.
var smallSizes = collection.Sizes{Small: 256, Page: 192, Most: 6 << 10, Read: 32 << 20}

const (
	// freeTimeout limits the deletion of pages that a collection no longer uses.
	freeTimeout = time.Minute
	// stallPoll is how often a stalled runner checks whether the fault has ended.
	stallPoll = 50 * time.Millisecond
)

// installRunner makes the server that has just started on a host run programs, with the runner of chordd.
func (r *runner) installRunner(h *Host) {
	f, rt := r.frontend(h.Number()), hostRuntime{h}
	inBackground := func(delay time.Duration, work func(collection.Ring)) {
		rt.AfterFunc(delay, func() {
			ctx, cancel := rt.WithTimeout(context.Background(), freeTimeout)
			defer cancel()
			work(func(ops []node.Op) []node.Answer { return f.settleAll(ctx, f.do, ops) })
		})
	}
	sizes := smallSizes
	logs := func() bool { return h.dataFormat() >= redo.Format }
	redis := program.NewRunner(program.Config{
		Sizes: &sizes, Scripts: r.commands.scripts, Logs: logs,
		Cleanup: func(c *collection.Cleanup) { inBackground(c.Delay, c.Run) },
		Free: func(key, replaced []byte) {
			inBackground(0, func(ring collection.Ring) { _ = collection.Free(key, replaced, ring) }) // a failure only wastes space
		},
	})
	h.process.SetRunner(r.commands.observed(h, redis.Run), nil)
}

// downgrade makes hosts write data format 7, or all hosts if none is given. In chordd, too, the servers of a ring
// change the format at different times.
func (r *runner) downgrade(f injection) func() {
	return during(&r.faults.downgrades, &slowness{hosts: f.hosts}, func() {})
}

// downgraded reports whether a downgrade affects a host now.
func (r *runner) downgraded(h *Host) bool {
	return slices.ContainsFunc(r.faults.downgrades, func(d *slowness) bool { return len(d.hosts) == 0 || slices.Contains(d.hosts, h) })
}

// numberBytes is the length of the prefix that identifies a simulated program. Two pops would otherwise look the same
// to the checks. The owner treats programs as opaque, and the runner never sees the prefix.
const numberBytes = 8

func numbered(number int, p *program.Program) []byte {
	return append(binary.BigEndian.AppendUint64(nil, uint64(number)), p.Encode()...)
}

// observed wraps a runner, so that the checks learn of every execution of a program and of the outcome of its commit.
// The wrapper also implements FaultStall.
func (s *commands) observed(h *Host, run node.Runner) node.Runner {
	return func(t node.Tag, programs [][]byte) (node.Batch, error) {
		if _, checkpoint := redo.CheckpointKey(programs[0]); checkpoint {
			return run(t, programs)
		}
		bare := make([][]byte, len(programs))
		for i, p := range programs {
			bare[i] = p[numberBytes:]
			if c := s.writers[int(binary.BigEndian.Uint64(p))]; c != nil {
				s.r.checkBegin(h, c.what, deadlineOf(c.ctx, s.r.w))
			}
		}
		batch, err := run(t, bare)
		if err != nil {
			return batch, err
		}
		for s.r.stalled(h) {
			_ = hostRuntime{h}.Sleep(context.Background(), stallPoll) // the context never ends
		}
		var runs []*programRun
		for i, reply := range batch.Replies {
			if c := s.writers[int(binary.BigEndian.Uint64(programs[i]))]; c != nil {
				runs = append(runs, c.ran(h, reply))
			}
		}
		written := s.proposed(batch.Writes)
		done := batch.Done
		batch.Done = func(err error) {
			if !h.Running() { // a deferred call while the task is unwound, which a real crash would not make
				return
			}
			for _, run := range runs {
				run.ended(err)
			}
			if err == nil {
				s.committed(h, written)
			}
			if done != nil {
				done(err)
			}
		}
		return batch, nil
	}
}

// proposed returns the keys of objects that a batch of programs is about to put. It leaves out the pages of collections,
// which are deleted without a program.
func (s *commands) proposed(writes []node.Op) (keys [][]byte) {
	for i := range writes {
		key := writes[i].Key
		tag, _, tagged := strings.Cut(string(key), ":")
		ofObject := s.objects[string(key)] != nil || tagged && s.objects[tag+":"+OpBank] != nil
		switch {
		case writes[i].Kind != node.OpPut:
			s.r.ackedWrites.mayBeGone(key)
		case ofObject:
			keys = append(keys, slices.Clone(key))
		}
	}
	return keys
}

// committed records the versions that the owner on h has given to keys, because the reply to a program has none.
func (s *commands) committed(h *Host, keys [][]byte) {
	for _, key := range keys {
		at := s.r.w.options.Placement.Of(key)
		stored, _, _ := h.Store().GetAt(at, key) // a store in memory never fails
		s.r.ackedWrites.record(key, at, ackedWrite{stored.Version, stored.Tombstone, stored.Expires})
		if s.r.returned != nil {
			s.r.returned.committed(h, key)
		}
	}
}
