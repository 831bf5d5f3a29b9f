package program

import (
	"bytes"
	"errors"
	"reflect"
	"testing"
	"time"

	"github.com/chordkv/chord/node"
)

// sample uses every field of the encoding.
func sample() Program {
	script := eval(callArgs, "{t}a", "publish c m")
	script.Seed, script.ReadOnly = 7, true
	return Program{
		Rights: []byte("rights"), Timeout: time.Second, ReplyLimit: 1000, ReadLimit: 2000,
		Watch: []Watch{{Key: []byte("{t}a"), Found: true, Version: node.Version{Time: 1 << 50, Origin: 1 << 63}}},
		Steps: []Step{
			{Args: [][]byte{[]byte("set"), []byte("{t}a"), {}}, RESP3: true, Prefix: "\x00chord.db\x001\x00"},
			{Kind: Part, Name: "del", Args: words("{t}a")},
			{Kind: Attempt, Args: words("blpop {t}l 0"), Keys: words("{t}l"), Ticket: []byte("ticket")},
			script,
		},
	}
}

func TestEncoding(t *testing.T) {
	want := sample()
	encoded := want.Encode()
	var got Program
	if err := got.decode(encoded, new([][]byte)); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v\nwant %+v", got, err, want)
	}
	for n := range encoded {
		if err := got.decode(encoded[:n], new([][]byte)); !errors.Is(err, ErrMalformed) {
			t.Errorf("the first %d bytes: got %v", n, err)
		}
	}
}

func TestFailuresKeepTheirKindAndText(t *testing.T) {
	for _, kind := range failures {
		_, err := DecodeResult(encodeFailure(&failure{kind, "text"}))
		if !errors.Is(err, kind) || err.Error() != "text" || errors.Is(err, node.ErrUnknown) || errors.Is(err, node.ErrInvalid) {
			t.Errorf("%v: got %v", kind, err)
		}
	}
}

// A result that cannot be decoded may belong to a program that has taken effect.
func TestTruncatedResultIsAnUnknownOutcome(t *testing.T) {
	result := newOwner(t, Config{}).batch(steps(command("incr k"), eval(callArgs, "k", "publish c m")))[0].Value
	for n := range result {
		if _, err := DecodeResult(result[:n]); !errors.Is(err, node.ErrUnknown) {
			t.Errorf("the first %d bytes: got %v", n, err)
		}
	}
}

// FuzzRun checks that any bytes, as a program, yield a valid result without a panic, and that a failure writes nothing.
func FuzzRun(f *testing.F) {
	whole := sample()
	f.Add(whole.Encode())
	for _, p := range []Program{
		{Steps: whole.Steps},
		lines("rpush {t}l a b", "lmove {t}l {t}m left left", "blmpop 0 2 {t}l {t}m left count 2", "memory usage {t}l"),
		lines("zadd {t}z 1 a", "zunionstore {t}y 1 {t}z weights 2", "zinter 2 {t}y {t}z", "mset {t}a 1 {t}b 2"),
		steps(Step{Kind: Part, Name: "lmpop", Args: words("k lmpop 1 k left")}, Step{Kind: Part, Name: "mset", Args: words("k")}),
		steps(Step{Kind: Part, Name: "memory|usage", Args: words("k")}, Step{Kind: Check, Args: words("get k")}),
	} {
		f.Add(p.Encode())
	}
	f.Fuzz(func(t *testing.T, program []byte) {
		_, _ = DecodeResult(program) // must not panic either
		o, before := newOwner(t, Config{Panicked: func(cause any) { t.Errorf("panic: %v", cause) }}), bytes.Clone(program)
		b, err := o.Run(o, [][]byte{program})
		if err != nil || len(b.Replies) != 1 || !bytes.Equal(program, before) {
			t.Fatalf("got %+v, %v; the program is now %q", b, err, program)
		}
		if _, err := DecodeResult(b.Replies[0].Value); errors.Is(err, node.ErrUnknown) || err != nil && len(b.Writes) > 0 {
			t.Errorf("got %v with writes %v", err, b.Writes)
		}
	})
}
