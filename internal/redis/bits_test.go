package redis

import (
	"math/rand/v2"
	"testing"

	"github.com/chordkv/chord/internal/redis/collection"
)

func TestCountAndFindBits(t *testing.T) {
	newDB(t).steps(
		[2]string{"bitcount k", ":0"},
		[2]string{"bitpos k 0", ":0"},
		[2]string{"bitpos k 1", ":-1"},
		[2]string{"set k foobar", "+OK"},
		[2]string{"bitcount k", ":26"},
		[2]string{"bitcount k 1 1", ":6"},
		[2]string{"bitcount k 5 30 bit", ":17"},
		[2]string{"bitcount k -100 -200", ":0"},
		[2]string{"bitcount k 0", "-ERR syntax error"},
		[2]string{"bitpos k 1 2 -1", ":17"},
		[2]string{"bitpos k 1 7 15 bit", ":9"},
		[2]string{"bitpos k 2", "-" + string(errBitArgument)},
		[2]string{"set k \xff\xff", "+OK"},
		[2]string{"bitpos k 0", ":16"},
		[2]string{"bitpos k 0 1", ":16"},
		[2]string{"bitpos k 0 0 -1", ":-1"},
		[2]string{"bitpos k 0 2", ":-1"},
		[2]string{"getbit k 4294967295", ":0"},
		[2]string{"getbit k 4294967296", "-" + string(errBitAt)},
	)
}

// The functions that skip whole words agree with a loop over single bits.
func TestBitRanges(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 2000 {
		b, fill := make([]byte, 1+r.IntN(40)), byte(-r.IntN(2))
		for i := range b {
			if b[i] = fill; r.IntN(20) == 0 {
				b[i] = byte(r.Uint32())
			}
		}
		first, last := r.Int64N(8*int64(len(b))), r.Int64N(8*int64(len(b)))
		ones, found := int64(0), [2]int64{-1, -1}
		for at := last; at >= first; at-- {
			ones, found[bitAt(b, at)] = ones+int64(bitAt(b, at)), at
		}
		gotOnes, got := countOnes(b, first, last), [2]int64{findBit(b, 0, first, last), findBit(b, 1, first, last)}
		if gotOnes != ones || got != found {
			t.Fatalf("%x from %d to %d: got %d ones and offsets %v, want %d and %v", b, first, last, gotOnes, got, ones, found)
		}
	}
}

func TestBitOp(t *testing.T) {
	newDB(t).steps(
		[2]string{"mset a \x0f\xf0 b \x3c", "+OK"},
		[2]string{"setex d 100 old", "+OK"},
		[2]string{"bitop and d a b", ":2"},
		[2]string{"get d", "$2 \x0c\x00"},
		[2]string{"ttl d", ":-1"},
		[2]string{"bitop or d a b missing", ":2"},
		[2]string{"get d", "$2 \x3f\xf0"},
		[2]string{"bitop xor d a b a d d", ":2"},
		[2]string{"get d", "$2 \x3c\x00"},
		[2]string{"bitop not d d", ":2"},
		[2]string{"get d", "$2 \xc3\xff"},
		[2]string{"bitop not d a b", "-" + string(errBitNot)},
		[2]string{"bitop nand d a b", "-ERR syntax error"},
		[2]string{"rpush l x", ":1"},
		[2]string{"bitop or d a l", wrongType},
		[2]string{"bitop or l missing", ":0"},
		[2]string{"exists l d", ":1"},
	)
}

func TestBitField(t *testing.T) {
	newDB(t).steps(
		[2]string{"bitfield k get u8 0 get i64 4294967295", "*2 :0 :0"},
		[2]string{"exists k", ":0"},
		[2]string{"bitfield k set i8 #1 -100 get u8 8 get i4 8", "*3 :0 :156 :-7"},
		[2]string{"bitfield k incrby i8 8 -100", "*1 :56"},
		[2]string{"bitfield k overflow sat incrby i8 8 100 incrby u8 8 -200 set u8 8 -1 get u8 8", "*4 :127 :0 :0 :255"},
		[2]string{"bitfield k overflow fail incrby u8 8 1 overflow wrap incrby u8 8 1", "*2 $-1 :0"},
		[2]string{"bitfield k set i64 3 9223372036854775807 overflow sat incrby i64 3 1 overflow wrap incrby i64 3 1", "*3 :0 :9223372036854775807 :-9223372036854775808"},
		[2]string{"bitfield k set u8 0 1 get u64 0", "-" + string(errFieldType)},
		[2]string{"bitfield k overflow never", "-" + string(errFieldOverflow)},
		[2]string{"bitfield k get u8 #9223372036854775807", "-" + string(errBitAt)},
		[2]string{"bitfield_ro k get u8 0", "*1 :16"},
		[2]string{"bitfield_ro k incrby u8 0 1", "-" + string(errFieldReadOnly)},
	)
}

// A command with one write beyond the value size limit changes nothing.
func TestBitsBeyondTheLimit(t *testing.T) {
	d := newDB(t)
	d.sizes = collection.SizesFor(1024)
	d.steps(
		[2]string{"setbit k 8192 1", "-" + string(errBitTooFar)},
		[2]string{"bitfield k set u8 0 1 set u8 8185 1", "-" + string(errBitTooFar)},
		[2]string{"bitfield k incrby i64 4294967295 1", "-" + string(errBitTooFar)},
		[2]string{"exists k", ":0"},
		[2]string{"bitfield k set u8 8184 1", "*1 :0"},
		[2]string{"strlen k", ":1024"},
	)
}

func TestWritingTheSameBitsIsNotAModification(t *testing.T) {
	d := newDB(t)
	d.want("+OK", "set", "k", "\x80")
	before := d.records["k"].Version
	d.steps([2]string{"setbit k 0 1", ":1"}, [2]string{"bitfield k set u8 0 128 incrby u4 4 0", "*2 :128 :0"})
	if d.records["k"].Version != before {
		t.Error("the key was written")
	}
}
