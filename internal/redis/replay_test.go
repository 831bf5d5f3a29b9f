package redis

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"github.com/chordkv/chord/node"
)

func split(line string) [][]byte { return bytes.Fields([]byte(line)) }

// A logged deadline that has passed does not delete the key, because a later command may clear it. Do deletes the key.
func TestReplayExpiry(t *testing.T) {
	r := ReplayOf(node.Plain, []byte("1"))
	r.SetExpiry(1000)
	for _, step := range []struct {
		line   string
		expiry int64
	}{{"incr k", 1000}, {"pexpireat k 500 gt", 1000}, {"pexpireat k 2000", 2000}, {"set k 5 keepttl", 2000}, {"persist k", 0}} {
		if _, err := r.Apply(split(step.line), 100); err != nil || !r.Found() || r.Expiry() != step.expiry {
			t.Errorf("%s: got found %v, expiry %d, %v, want expiry %d", step.line, r.Found(), r.Expiry(), err, step.expiry)
		}
	}
	if _, err := r.Do(split("pexpireat k 2000"), 100); err != nil || r.Found() {
		t.Errorf("Do: got found %v, %v, want the key deleted", r.Found(), err)
	}
}

func TestReplayLimitsStrings(t *testing.T) {
	for line, want := range map[string]error{
		"append k 1234": nil, "append k 12345": ErrTooLarge,
		"setrange k 7 x": nil, "setrange k 8 x": ErrTooLarge,
		"setbit k 63 1": nil, "setbit k 64 1": ErrTooLarge, "setbit k 4000000000 1": ErrTooLarge, "setbit k -1 1": errBitAt,
		"bitfield k set u8 56 1": nil, "bitfield k set u8 57 1": ErrTooLarge,
	} {
		if _, err := ReplayOf(node.Plain, []byte("abcd")).Apply(split(line), 8); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", line, err, want)
		}
	}
}

// Edits copy a string once: they neither modify the bytes that were loaded or shared, nor take quadratic time.
func TestStringEditsCopyOnce(t *testing.T) {
	stored := []byte("abcd")
	r := ReplayOf(node.Plain, stored)
	edit := func(line string) []byte {
		if _, err := r.Apply(split(line), 100); err != nil {
			t.Fatal(err)
		}
		return r.Value()
	}
	first, second := edit("setrange k 0 x"), edit("setrange k 1 y")
	if &first[0] != &second[0] {
		t.Error("the second edit copied the string")
	}
	var other Value
	other.CopyFrom(&r.v)
	edit("setrange k 2 z")
	if got, want := fmt.Sprintf("%s %s %s", stored, other.bytes, r.Value()), "abcd xycd xyzd"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// A key that was first opened as the source of a set operation can still be modified.
func TestReplayedSourceCanChange(t *testing.T) {
	const limit = 1 << 20
	made := ReplayOf(node.Plain, nil)
	if _, err := made.Do(split("SADD from a b"), limit); err != nil {
		t.Fatal(err)
	}
	from, to := ReplayOf(node.Set, made.Value()), ReplayOf(node.Plain, nil)
	if err := to.Store(split("SUNIONSTORE to from"), func([]byte) *Replay { return from }, limit); err != nil {
		t.Fatal(err)
	}
	if reply, err := from.Do(split("SADD from b c"), limit); err != nil || string(reply) != ":1\r\n" {
		t.Errorf("SADD = %q, %v; want 1", reply, err)
	}
}
