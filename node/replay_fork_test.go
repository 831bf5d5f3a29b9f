package node_test

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/contract/bulk"
	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/internal/redis/collection"
	redisprogram "github.com/chordkv/chord/internal/redis/program"
	"github.com/chordkv/chord/internal/setaside"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

// fork is a ring of three peers, and a separate server that stands for the side that the ring has given up.
type fork struct {
	*cluster
	peers      []*process
	ring, away *process
	archive    *setaside.Archive
	replayer   *setaside.Replayer
	sender     *node.Sender
	hook       atomic.Pointer[func(*process, node.Record) error]
	merging    bool // see mergingRing
	discarded  bool // see setaside.Server.Discarding
}

var forkSizes = collection.Sizes{Small: 256, Page: 192, Most: 6 << 10, Read: 32 << 20}

func inFork(t *testing.T, peerToPeer bool, test func(f *fork)) {
	inCluster(t, 1, givingUp(3, peerToPeer), func(c *cluster) {
		f := &fork{cluster: c, sender: node.NewSender(1)}
		f.peers, f.away = []*process{f.startPeer(), f.startPeer(), f.startPeer()}, f.startPeer()
		for _, p := range c.all() {
			p.SetPlacement(ring.BySlot)
			p.SetRunner(redisprogram.NewRunner(redisprogram.Config{Sizes: &forkSizes, Logs: func() bool { return true }}).Run, nil)
		}
		c.assemble(f.peers)
		c.assemble([]*process{f.away})
		f.ring = f.peers[0]
		m := setaside.InMemory(func() node.Store { return store.NewMemory() })
		f.archive, _ = setaside.Open(setaside.Media{Unmerged: m, Pending: m, Conflicts: m, Offline: m, Replaced: m})
		f.replayer = setaside.NewReplayer(f.archive, setaside.Server{
			Ring: mergingRing{f.ring.Internal(contract.InModule{}).Replays(), f}, Runtime: f.ring.clock, Ready: f.ring.Ready, Placement: f.ring.Placement,
			Sizes: forkSizes, Report: func(setaside.Report) {}, Discarding: func() { f.discarded = true },
			MergeAccess: func(a, b []byte) []byte { return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b)))) },
		})
		time.Sleep(5 * time.Second)
		test(f)
	})
}

// try runs Redis commands as one program, and returns their replies.
func (f *fork) try(p *process, retry bool, commands ...string) (string, error) {
	defer time.Sleep(5 * time.Millisecond) // the next write gets a later version, on either side
	var steps []redisprogram.Step
	for _, command := range commands {
		steps = append(steps, redisprogram.Step{Args: bytes.Fields([]byte(command))})
	}
	op := node.Op{Kind: node.OpProgram, Key: steps[0].Args[1], Value: (&redisprogram.Program{Steps: steps}).Encode()}
	if retry {
		op.Again(time.Millisecond)
	}
	f.sender.Begin(&op)
	defer f.sender.End(&op)
	r, err := p.Do(f.t.Context(), op)
	if err != nil {
		return "", err
	}
	result, err := redisprogram.DecodeResult(r.Value)
	if err != nil {
		return "", err
	}
	return string(bytes.Join(result.Replies, nil)), nil
}

func (f *fork) redis(p *process, commands ...string) string {
	f.t.Helper()
	reply, err := f.try(p, false, commands...)
	if err != nil || strings.HasPrefix(reply, "-") {
		f.t.Fatalf("%.40s: %q, %v", commands[0], reply, err)
	}
	return reply
}

func (f *fork) set(p *process, key, value string) {
	f.t.Helper()
	f.put(p, key, value)
	time.Sleep(5 * time.Millisecond)
}

// fill runs a command for each of 100 numbers, which makes a collection with pages.
func (f *fork) fill(p *process, format string) {
	f.t.Helper()
	var commands []string
	for i := range 100 {
		commands = append(commands, strings.ReplaceAll(format, "#", fmt.Sprintf("1%08d", i)))
	}
	f.redis(p, commands...)
}

func (f *fork) setAside(disk node.Store) {
	f.t.Helper()
	if _, err := f.replayer.Add(f.t.Context(), disk, ring.FullArc()); err != nil {
		f.t.Fatal(err)
	}
}

func (f *fork) replayFor(d time.Duration) setaside.Status {
	ctx, cancel := context.WithTimeout(f.t.Context(), d)
	defer cancel()
	f.replayer.Run(ctx)
	return f.replayer.Status()
}

// comeBack replays the disk of the other side.
func (f *fork) comeBack() {
	f.t.Helper()
	f.setAside(f.away.store)
	if s := f.replayFor(10 * time.Second); s.Replaying > 0 {
		f.t.Fatalf("the replay has not finished: %+v", s)
	}
}

// wantKept compares the users' values in the archive. A collection counts with its number of elements.
func (f *fork) wantKept(want ...string) {
	f.t.Helper()
	pages := func(gets []node.Op) (answers []node.Answer) {
		for _, op := range gets {
			r, err := f.archive.Get(ring.BySlot.Of(op.Key), op.Key)
			answers = append(answers, node.Answer{Result: node.Result{Found: r.Exists(), Value: r.Value}, Err: err})
		}
		return answers
	}
	var got []string
	for page, _ := f.archive.Page(node.Record{}); len(page) > 0; page, _ = f.archive.Page(page[len(page)-1]) {
		for _, r := range page {
			if r.Form != node.Plain {
				c, _ := collection.Open(r.Form, r.Key, r.Value, pages, forkSizes)
				r.Value = fmt.Append(nil, len(c.All()))
			}
			if !keyspace.IsReserved(r.Key) {
				got = append(got, fmt.Sprintf("%s=%s", r.Key, r.Value))
			}
		}
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		f.t.Errorf("set aside: got %q, want %q", got, want)
	}
}

// share copies the selected records of the other side, as if they were from before the fork.
func (f *fork) share(selected func(node.Record) bool, to ...node.Store) {
	records, err := contract.StoreOf(f.away.store).ReadBatch(ring.FullArc(), node.Cursor{}, bulk.Limit{Records: 1 << 12, Bytes: 1 << 24})
	records = slices.DeleteFunc(records, func(r node.Record) bool { return !selected(r) })
	for _, s := range to {
		_, failed := s.Apply(records)
		if err := cmp.Or(err, failed); err != nil {
			f.t.Fatal(err)
		}
	}
}

func (f *fork) stores() []node.Store {
	return []node.Store{f.peers[0].store, f.peers[1].store, f.peers[2].store}
}

func anyRecord(node.Record) bool { return true }

// onApply installs a function that sees each record before a server stores it, and can refuse it.
func (f *fork) onApply(hook func(*process, node.Record) error) { f.hook.Store(&hook) }

// forkMemory is the memory limit that the servers report.
const forkMemory = 1 << 20

func (f *fork) startPeer() *process {
	p := f.start(1)
	f.kill(p)
	return f.restart(p.id, p.addr, forkDisk{contract.StoreOf(p.store), f, p})
}

type forkDisk struct {
	contract.Store
	f *fork
	p *process
}

func (d forkDisk) Stats() node.StoreStats {
	stats := d.Store.Stats()
	stats.MemoryLimit = forkMemory
	return stats
}

func (d forkDisk) check(records []node.Record) (err error) {
	if hook := d.f.hook.Load(); hook != nil {
		for _, r := range records {
			err = cmp.Or(err, (*hook)(d.p, r))
		}
	}
	return err
}

func (d forkDisk) Apply(records []node.Record) ([]node.Version, error) {
	if err := d.check(records); err != nil {
		return nil, err
	}
	return d.Store.Apply(records)
}

func (d forkDisk) Replace(records []node.Record, stored []node.Version) ([]bool, error) {
	if err := d.check(records); err != nil {
		return nil, err
	}
	return d.Store.Replace(records, stored)
}
