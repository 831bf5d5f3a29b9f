package rdbexport

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/internal/redis/dump"
	"github.com/chordkv/chord/internal/redis/rdb"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/chunk"
)

const (
	key      = "k"
	maxValue = 4096 // makes pages small, so that few elements need many pages
	elements = 600
)

// memoryRing holds one collection, and lets a test change it between the reads of an export.
type memoryRing struct {
	chunk.Ring
	t       *testing.T
	mu      sync.Mutex
	records map[string]node.Result
	clock   uint64
	reads   int
	onRead  func() // may be nil
}

func newRing(t *testing.T) *memoryRing {
	return &memoryRing{t: t, records: make(map[string]node.Result)}
}

func (m *memoryRing) Do(_ context.Context, op node.Op) (node.Result, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.reads++; m.onRead != nil {
		m.onRead()
	}
	return m.apply([]node.Op{op})[0].Result, nil
}

func (m *memoryRing) apply(ops []node.Op) []node.Answer {
	answers := make([]node.Answer, len(ops))
	for i, op := range ops {
		switch m.clock++; op.Kind {
		case node.OpDelete:
			delete(m.records, string(op.Key))
		case node.OpPut:
			m.records[string(op.Key)] = node.Result{Found: true, Value: bytes.Clone(op.Value), Form: op.Form, Version: node.Version{Time: m.clock}}
		}
		answers[i].Result = m.records[string(op.Key)]
	}
	return answers
}

// run applies a command, whose key is omitted, once for each number below n. The command refers to the number as #.
func (m *memoryRing) run(command string, n int) {
	name, rest, _ := strings.Cut(command, " ")
	all := redis.Commands()
	cmd := all[slices.IndexFunc(all, func(c redis.Command) bool { return c.Name == name })]
	v := redis.NewValue(redis.Backing{Key: []byte(key), Ring: m.apply, Sizes: collection.SizesFor(maxValue)}, new(m.records[key]), 0)
	for i := range n {
		do, err := cmd.ParseKey(bytes.Fields([]byte(key + " " + strings.ReplaceAll(rest, "#", fmt.Sprint(i+1)))))
		if err != nil {
			panic(err)
		}
		do(v, new(redis.Reply))
	}
	op, err := v.Write()
	if err != nil {
		panic(err)
	}
	op.Key = []byte(key)
	m.apply([]node.Op{*op})
	if cleanup := v.Commit(m.apply); cleanup != nil {
		cleanup.Run(m.apply)
	}
}

// dropPages deletes all pages, as a server does after a collection has been replaced.
func (m *memoryRing) dropPages() {
	for name := range m.records {
		if name != key {
			delete(m.records, name)
		}
	}
}

// parts collects the parts of a value as text.
type parts []string

func (p *parts) Item(item []byte)                  { *p = append(*p, string(item)) }
func (p *parts) Field(name, value []byte, _ int64) { *p = append(*p, string(name)+"="+string(value)) }

func (p *parts) Member(name []byte, score float64) {
	*p = append(*p, fmt.Sprintf("%s=%v", name, score))
}

func (p *parts) Entry(id rdb.ID, fields [][]byte) {
	*p = append(*p, fmt.Sprintf("%d=%s", id.Ms, fields[1]))
}
func (p *parts) Stream(*rdb.StreamState) {}

// export exports the key, and returns what a reader finds in the snapshot, which must be valid.
func (m *memoryRing) export() (found parts, mixed int64, err error) {
	m.t.Helper()
	var file bytes.Buffer
	out, _ := rdb.NewWriter(&file) // a Buffer never fails
	x := Exporter{Ring: m, MaxValue: maxValue, Out: out}
	defer x.Close()
	head := m.records[key]
	_, err = x.Add(m.t.Context(), node.Record{Key: []byte(key), Value: head.Value, Form: head.Form, Version: head.Version}, 0, []byte(key))
	_ = out.Finish()
	r, failure := rdb.NewReader(bufio.NewReader(&file), maxValue)
	for failure == nil {
		if _, failure = r.Next(); failure == nil {
			failure = r.Value(&found)
		}
	}
	if failure != io.EOF {
		m.t.Fatalf("the snapshot is invalid: %v", failure)
	}
	return found, x.Mixed, err
}

// once returns a hook that runs f after the export has read some portions.
func (m *memoryRing) once(f func()) func() {
	return func() {
		if m.reads == 40 {
			f()
		}
	}
}

func TestCollectionThatChanges(t *testing.T) {
	for _, test := range []struct{ fill, change string }{
		{"hset field# old", "hset field# new"},
		{"zadd 1 member#", "zadd 2 member#"},
	} {
		m := newRing(t)
		m.run(test.fill, elements)
		m.onRead = m.once(func() { m.run(test.change, elements) })
		found, mixed, err := m.export()
		names, values := make(map[string]bool), make(map[string]bool)
		for _, part := range found {
			name, value, _ := strings.Cut(part, "=")
			names[name], values[value] = true, true
		}
		if err != nil || len(found) != elements || len(names) != elements || len(values) != 2 || mixed != 1 {
			t.Errorf("%s: %d elements, %d names, %d versions, %d reported as mixed, error %v", test.fill, len(found), len(names), len(values), mixed, err)
		}
	}
}

var fills = []string{"hset field# old", "sadd member#", "zadd 1 member#", "rpush element#", "xadd #-0 f old"}

func TestCollectionThatIsReplacedOrDeleted(t *testing.T) {
	for _, fill := range fills {
		for change, want := range map[string]parts{"set new": {"new"}, "del": nil} {
			m := newRing(t)
			m.run(fill, elements)
			m.onRead = m.once(func() { m.run(change, 1); m.dropPages() })
			if found, mixed, err := m.export(); err != nil || mixed != 0 || !slices.Equal(found, want) {
				t.Errorf("%s, then %s: got %d parts, %d mixed, error %v", fill, change, len(found), mixed, err)
			}
		}
	}
}

func TestValueThatCannotBeExported(t *testing.T) {
	wantSkipped := func(name string, m *memoryRing, want error) {
		t.Helper()
		found, _, err := m.export()
		if !errors.As(err, new(*SkipError)) || !errors.Is(err, want) || found != nil {
			t.Errorf("%s: got %d parts and error %v, want %v", name, len(found), err, want)
		}
	}
	for _, fill := range fills {
		m := newRing(t)
		m.run(fill, elements)
		m.onRead = m.once(m.dropPages)
		wantSkipped(fill, m, node.ErrCorrupt)
	}
	for name, value := range map[string][]byte{
		"own encoding": []byte("a,b"), "empty": collection.Append(nil, nil), "duplicate": collection.Append(nil, bytes.Fields([]byte("a b a"))),
	} {
		m := newRing(t)
		m.records[key] = node.Result{Found: true, Form: node.Set, Value: value}
		wantSkipped(name, m, dump.ErrForeign)
	}
	m := newRing(t)
	m.run("rpush element#", elements)
	m.onRead = func() {
		if m.reads%10 == 0 {
			clear(m.records)
			m.run("rpush element#", elements)
		}
	}
	wantSkipped("a list that is replaced again and again", m, errKeepsChanging)
}
