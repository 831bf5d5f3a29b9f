package redis

import (
	"bytes"
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
)

const wrongType = "-" + string(ErrWrongType)

// db is a store in memory that runs commands the way the package documentation describes. Its clock does not advance.
type db struct {
	t       *testing.T
	records map[string]node.Result // users' keys and pages
	clock   uint64
	sizes   collection.Sizes
	resp3   bool
	moves   bool // see Backing.Moves
	full    bool // puts are refused unless they shrink a collection

	pageReads int // how many pages were read
	failRead  int // if not 0, the read with this number fails
}

func newDB(t *testing.T) *db {
	return &db{t: t, records: make(map[string]node.Result), sizes: collection.SizesFor(1 << 20)}
}

// ring implements collection.Ring.
func (d *db) ring(ops []node.Op) []node.Answer {
	answers := make([]node.Answer, len(ops))
	for i, op := range ops {
		if op.Reads() {
			if d.pageReads++; d.pageReads == d.failRead {
				answers[i].Err = node.ErrUnreachable
				continue
			}
		}
		answers[i].Result, answers[i].Err = d.apply(op)
	}
	return answers
}

func (d *db) apply(op node.Op) (node.Result, error) {
	r := d.records[string(op.Key)]
	switch {
	case op.Reads():
		return r, nil
	case op.If == node.IfAbsent && r.Found, op.If == node.IfVersion && r.Version != op.Version:
		return r, &node.ConditionError{Conflict: node.Changed, Found: r.Found, Version: r.Version}
	case d.full && op.Kind == node.OpPut && !op.Shrinks:
		return r, node.ErrStoreFull
	case op.Kind == node.OpDelete:
		delete(d.records, string(op.Key))
		return node.Result{}, nil
	case op.Kind == node.OpPut:
		r.Found, r.Value, r.Size, r.Form = true, bytes.Clone(op.Value), len(op.Value), op.Form
	}
	if op.TTL == node.Forever {
		r.Left, r.Expires = 0, 0
	} else if op.TTL != 0 || op.Expires != 0 {
		r.Left, r.Expires = op.TTL, op.Expires
	}
	d.clock++
	r.Version = node.Version{Time: d.clock, Origin: 1}
	d.records[string(op.Key)] = r
	return r, nil
}

// run runs a command and returns its reply, with spaces for line ends. The error is that of a value.
func (d *db) run(words ...string) (string, error) {
	args := make([][]byte, len(words))
	for i, word := range words {
		args[i] = []byte(word)
	}
	loaded := make(map[string]*Value)
	load := func(keys ...[]byte) (values []*Value) {
		for _, key := range keys {
			if loaded[string(key)] == nil {
				loaded[string(key)] = NewValue(Backing{Key: key, Ring: d.ring, Sizes: d.sizes, Moves: d.moves}, new(d.records[string(key)]), 0)
			}
			values = append(values, loaded[string(key)])
		}
		return values
	}
	w := Reply{RESP3: d.resp3}
	if err := execute(args, load, &w); errors.As(err, new(Error)) {
		w.Out = nil
		w.Fail(err)
	} else if err != nil {
		return "", err
	}
	var writes []node.Op
	for key, v := range loaded {
		op, err := v.Write()
		if err != nil {
			return "", err
		}
		if op != nil {
			op.Key = []byte(key)
			writes = append(writes, *op)
		}
	}
	for _, a := range d.ring(writes) {
		if a.Err != nil {
			return "", a.Err
		}
	}
	if d.moves {
		for _, v := range Orphans(slices.Collect(maps.Values(loaded))) {
			if err := collection.Free(v.Key(), v.Stored().Value, d.ring); err != nil {
				return "", err
			}
		}
	}
	return strings.TrimSpace(strings.ReplaceAll(string(w.Out), "\r\n", " ")), nil
}

// execute parses a command of any kind and applies it.
func execute(args [][]byte, load func(keys ...[]byte) []*Value, w *Reply) error {
	cmd, err := resolve(args)
	switch {
	case err != nil:
		return err
	case cmd.ParseQuery != nil:
		keys, query, err := cmd.ParseQuery(args)
		if err != nil {
			return err
		}
		return query(load(keys...), w)
	case cmd.ParseTxn != nil:
		keys, do, err := cmd.ParseTxn(args)
		if err == nil {
			do(load(keys...), w)
		}
		return err
	}
	var perKey [][][]byte
	if !cmd.EachKey(args, func(args [][]byte) { perKey = append(perKey, args) }) {
		return WrongArity(cmd.Name)
	}
	merger := cmd.Merger(w, len(perKey))
	for _, args := range perKey {
		do, err := cmd.ParseKey(args)
		if err != nil {
			return err
		}
		at := len(w.Out)
		do(load(args[0])[0], w)
		merger.Add(w, at)
	}
	merger.End(w)
	return nil
}

// say runs a command that is given as one line, in which two apostrophes stand for the empty string.
func (d *db) say(line string) string {
	d.t.Helper()
	words := strings.Fields(line)
	for i := range words {
		words[i] = strings.Trim(words[i], "'")
	}
	reply, err := d.run(words...)
	if err != nil {
		d.t.Fatalf("%s: %v", line, err)
	}
	return reply
}

// steps runs commands and compares their replies.
func (d *db) steps(lines ...[2]string) {
	d.t.Helper()
	for _, line := range lines {
		if got := d.say(line[0]); got != line[1] {
			d.t.Errorf("%s: got %s, want %s", line[0], got, line[1])
		}
	}
}

// want runs a command and compares its reply.
func (d *db) want(want string, args ...string) {
	d.t.Helper()
	if got, err := d.run(args...); err != nil || got != want {
		d.t.Errorf("%.40q: got %.200s, %v, want %s", args[:min(len(args), 6)], got, err, want)
	}
}
