package node_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

// runLists is a node.Runner for values that are lists of words. A program is commands separated by semicolons, and its
// reply is the concatenation of theirs:
//
//	push KEY WORD   appends a word
//	pop KEY         removes the first word, and replies with it
//	move KEY TO     moves the first word to a key that the program has read, which counts as shrinking
//	get KEY         replies with all words
//	page KEY WORD   stores a word with Tag.Pages, and replies with what it then reads
//	sleep DURATION
func runLists(tag node.Tag, programs [][]byte) (b node.Batch, err error) {
	lists, grown := make(map[string][]string), make(map[string]bool)
	var written []string
	for _, program := range programs {
		var reply node.Reply
		for command := range strings.SplitSeq(string(program), ";") {
			args := strings.Fields(command)
			name, key := args[0], args[1]
			if _, read := lists[key]; !read && name != "sleep" && name != "page" {
				r, err := tag.Get([]byte(key))
				if err != nil {
					return node.Batch{}, err
				}
				lists[key] = strings.Fields(string(r.Value))
			}
			before := len(lists[key])
			switch {
			case name == "sleep":
				d, _ := time.ParseDuration(key)
				time.Sleep(d)
			case name == "page":
				stored := tag.Pages([]node.Op{putOp(key, args[2])})[0]
				read := tag.Pages([]node.Op{{Kind: node.OpGet, Key: []byte(key)}})[0]
				if err := errors.Join(stored.Err, read.Err); err != nil {
					return node.Batch{}, err
				}
				reply.Value = append(reply.Value, read.Result.Value...)
			case name == "get":
				reply.Value = append(reply.Value, strings.Join(lists[key], " ")...)
			case name == "move":
				lists[args[2]], written = append(lists[args[2]], lists[key][0]), append(written, args[2])
				lists[key] = lists[key][1:]
			case name == "push":
				lists[key], grown[key] = append(lists[key], args[2]), true
			case before > 0:
				reply.Value, lists[key] = append(reply.Value, lists[key][0]...), lists[key][1:]
			}
			if len(lists[key]) != before {
				reply.Wrote, written = true, append(written, key)
			}
		}
		b.Replies = append(b.Replies, reply)
	}
	slices.Sort(written)
	for _, key := range slices.Compact(written) {
		if len(lists[key]) > 0 {
			put := putOp(key, strings.Join(lists[key], " "))
			put.Shrinks = !grown[key]
			b.Writes = append(b.Writes, put)
		} else if r, _ := tag.Get([]byte(key)); r.Found {
			b.Writes = append(b.Writes, node.Op{Kind: node.OpDelete, Key: []byte(key)})
		}
	}
	return b, nil
}

// programRing is a cluster of five servers that run programs with runLists.
type programRing struct {
	*cluster
	sender *node.Sender
	turns  atomic.Int64
	full   atomic.Pointer[string] // the stores reject values whose keys have this prefix
	torn   atomic.Pointer[string] // the stores fail at this key, after they have stored the other records of the call
}

// refusing is the store of a programRing.
type refusing struct {
	contract.Store
	ring *programRing
}

func (s refusing) check(records []node.Record) error {
	prefix := s.ring.full.Load()
	if prefix != nil && slices.ContainsFunc(records, func(r node.Record) bool { return !r.Tombstone && strings.HasPrefix(string(r.Key), *prefix) }) {
		return node.ErrStoreFull
	}
	return nil
}

func (s refusing) Apply(records []node.Record) ([]node.Version, error) {
	if err := s.check(records); err != nil {
		return nil, err
	}
	if key := s.ring.torn.Load(); key != nil {
		others := slices.DeleteFunc(slices.Clone(records), func(r node.Record) bool { return string(r.Key) == *key })
		if len(others) < len(records) {
			_, _ = s.Store.Apply(others)
			return nil, node.ErrStore
		}
	}
	return s.Store.Apply(records)
}

func (s refusing) Replace(records []node.Record, stored []node.Version) ([]bool, error) {
	if err := s.check(records); err != nil {
		return nil, err
	}
	return s.Store.Replace(records, stored)
}

func (s refusing) Writable() error {
	if prefix := s.ring.full.Load(); prefix != nil && *prefix == "growth" {
		return node.ErrStoreFull
	}
	return s.Store.Writable()
}

func inProgramRing(t *testing.T, placement ring.Placement, f func(r *programRing)) {
	t.Helper()
	inCluster(t, 52, node.DefaultConfig(), func(c *cluster) {
		r := &programRing{cluster: c, sender: node.NewSender(1)}
		var procs []*process
		for i := range 5 {
			id := node.Identity{Process: [16]byte{byte(i + 1)}, VNodes: 1}
			p := c.restart(id, fmt.Sprintf("10.0.0.%d:7400", i+1), refusing{contract.StoreOf(store.NewMemory()), r})
			p.SetPlacement(placement)
			p.SetRunner(func(tag node.Tag, programs [][]byte) (node.Batch, error) {
				r.turns.Add(1)
				return runLists(tag, programs)
			}, nil)
			procs = append(procs, p)
		}
		c.assemble(procs)
		c.ideal(time.Minute)
		f(r)
	})
}

// readOnly returns a program that has no receipt. Its key is that of the first command.
func readOnly(program string) node.Op {
	return node.Op{Kind: node.OpProgram, Key: []byte(strings.Fields(strings.Split(program, ";")[0])[1]), Value: []byte(program)}
}

// begin returns a program that may write.
func (r *programRing) begin(program string) node.Op {
	op := readOnly(program)
	r.sender.Begin(&op)
	return op
}

// run runs a program once, through a server.
func (r *programRing) run(via *process, program string) (string, error) {
	op := r.begin(program)
	defer r.sender.End(&op)
	result, err := via.Do(r.t.Context(), op)
	return string(result.Value), err
}

// want sends an operation, and checks its reply.
func (r *programRing) want(via *process, op node.Op, reply string) {
	r.t.Helper()
	if got, err := via.Do(r.t.Context(), op); err != nil || string(got.Value) != reply {
		r.t.Errorf("%.60q: got %.60q, %v; want %.60q", op.Value, got.Value, err, reply)
	}
}

// wantRun is like want, for a program that is never retried.
func (r *programRing) wantRun(via *process, program, reply string) {
	r.t.Helper()
	op := r.begin(program)
	defer r.sender.End(&op)
	r.want(via, op, reply)
}

// roles returns the owner of a key, and another server.
func (r *programRing) roles(key string) (owner, other *process) {
	r.t.Helper()
	r.eventually(time.Minute, func() error {
		for _, p := range r.all() {
			ctx, cancel := context.WithTimeout(r.t.Context(), time.Second)
			_, err := p.Serve(ctx, node.Op{Kind: node.OpGet, Key: []byte(key)})
			if cancel(); err == nil {
				owner = p
			} else {
				other = p
			}
		}
		if owner == nil {
			return fmt.Errorf("%q has no owner", key)
		}
		return nil
	})
	return owner, other
}

// failOver kills the owner of a key, and returns a server that is not the next owner.
func (r *programRing) failOver(key string) *process {
	r.t.Helper()
	owner, _ := r.roles(key)
	r.kill(owner)
	r.ideal(time.Minute)
	_, other := r.roles(key)
	return other
}

// isolate makes the calls between a server and all others fail with err, or succeed again if err is nil.
func (r *programRing) isolate(p *process, err error) {
	for _, other := range r.all() {
		if other != p {
			r.setFault(p.addr+">"+other.addr, err)
			r.setFault(other.addr+">"+p.addr, err)
		}
	}
}

// stored returns the number of values on a server whose keys have a prefix.
func (r *programRing) stored(p *process, prefix string) (n int) {
	entries, err := p.store.List(ring.FullArc(), node.Cursor{}, 10_000)
	if err != nil {
		r.t.Fatal(err)
	}
	for _, e := range entries {
		if !e.Tombstone && strings.HasPrefix(string(e.Key), prefix) {
			n++
		}
	}
	return n
}
