package dump

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc64"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/internal/redis/rdb"
	"github.com/chordkv/chord/internal/redis/stream"
	"github.com/chordkv/chord/node"
)

const maxString, budget = 1 << 20, 1 << 20

var (
	errBudget = errors.New("the budget is used up")
	jones     = crc64.MakeTable(0x95ac9329ac4bc9b5)
)

// seal turns an encoded value into a payload of version 6.
func seal(value string) []byte {
	b := []byte(value + "\x06\x00")
	return binary.LittleEndian.AppendUint64(b, ^crc64.Update(^uint64(0), jones, b))
}

// decodeWithinBudget fails the test if Decode allocates much more than it has been granted. The factor covers garbage.
func decodeWithinBudget(t *testing.T, value string) (Value, error) {
	t.Helper()
	payload, granted := seal(value), 0
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	v, err := Decode(payload, maxString, func(bytes int) error {
		if bytes < 0 || granted+bytes > budget {
			return errBudget
		}
		granted += bytes
		return nil
	})
	runtime.ReadMemStats(&after)
	if allocated := int(after.TotalAlloc - before.TotalAlloc); allocated > 256<<10+6*granted {
		t.Errorf("a payload of %d bytes was charged %d, but allocated %d", len(payload), granted, allocated)
	}
	return v, err
}

func length(n int) string { return string(binary.BigEndian.AppendUint32([]byte{0x80}, uint32(n))) }

// runBytes is how many bytes one back reference of LZF yields.
const runBytes = 264

// compressed returns an LZF string: head, then runs*runBytes copies of its last byte, then the end of a listpack.
func compressed(head string, runs int) string {
	data := string([]byte{byte(len(head) - 1)}) + head + strings.Repeat("\xe0\xff\x00", runs) + "\x00\xff"
	return "\xc3" + length(len(data)) + length(len(head)+runs*runBytes+1) + data
}

// ones returns a compressed listpack with the given first items, followed by very many integers 1.
func ones(first string, runs int) string {
	size := binary.LittleEndian.AppendUint32(nil, uint32(6+len(first)+2+runs*runBytes+1))
	return compressed(string(size)+"\xff\xff"+first+"\x01\x01", runs)
}

// streamWith returns an encoded stream with one entry.
func streamWith(groups ...rdb.Group) string {
	payload, _ := rdb.EncodePayload(rdb.Stream, 0, func(enc *rdb.Encoder) error {
		enc.Entry(rdb.ID{Ms: 1}, [][]byte{[]byte("f"), []byte("v")})
		enc.Stream(&rdb.StreamState{Groups: groups})
		return nil
	})
	return string(payload[:len(payload)-10])
}

func group(name, consumer string, pending int) rdb.Group {
	g := rdb.Group{Name: []byte(name), Consumers: []rdb.Consumer{{Name: []byte(consumer)}}}
	for i := range pending {
		g.Pending = append(g.Pending, rdb.Pending{ID: rdb.ID{Ms: uint64(i + 1)}})
	}
	return g
}

// streamHead starts a stream that has one node.
var streamHead = "\x0f\x01\x10" + strings.Repeat("\x00", 16)

// sharedName returns the start of a stream whose 120 entries share one field name of 100,000 bytes.
func sharedName() string {
	items := "\x78\x01\x00\x01\x01\x01\xf0\xa0\x86\x01\x00" + strings.Repeat("n", 100_000) + "\x06\x8d\xa5\x00\x01"
	for ms := range byte(120) {
		items += string([]byte{2, 1, ms + 1, 1, 0, 1, 7, 1, 4, 1})
	}
	listpack := string(binary.LittleEndian.AppendUint32(nil, uint32(len(items)+7))) + "\xff\xff" + items + "\xff"
	return streamHead + length(len(listpack)) + listpack
}

// Each way in which a payload can expand is charged before its memory is allocated.
func TestExpansionIsChargedFirst(t *testing.T) {
	long := strings.Repeat("n", 50_000)
	for name, value := range map[string]string{
		"plain strings":        "\x01\x20" + strings.Repeat(length(len(long))+long, 32),
		"compressed strings":   "\x01\x20" + strings.Repeat(compressed("a", 3000), 32),
		"compressed listpack":  "\x14" + ones("", 200_000),
		"items of a listpack":  "\x12\x01\x02" + ones("", 3000),
		"empty items":          "\x01" + length(500_000) + strings.Repeat("\x00", 500_000),
		"names of a node":      streamHead + ones("\x01\x01\x00\x01\xf2\x00\x00\x06\x04", 3000),
		"shared field name":    sharedName(),
		"groups":               streamWith(make([]rdb.Group, 100_000)...),
		"consumers":            streamWith(rdb.Group{Consumers: make([]rdb.Consumer, 100_000)}),
		"pending entries":      streamWith(group("g", "c", 100_000)),
		"name for consumers":   streamWith(rdb.Group{Name: []byte(long), Consumers: make([]rdb.Consumer, 1000)}),
		"group for pending":    streamWith(group(long, "c", 1000)),
		"consumer for pending": streamWith(group("g", long, 1000)),
	} {
		t.Run(name, func(t *testing.T) {
			if _, err := decodeWithinBudget(t, value); !errors.Is(err, errBudget) {
				t.Errorf("got %v, want %v", err, errBudget)
			}
		})
	}
}

// examples maps encoded values to the error of Decode.
var examples = map[string]error{
	"\x00\x00":                     nil,
	"\x00" + compressed("a", 1):    nil,
	"\x01\x02\x01a\x01a":           nil,
	"\x02\x02\x01b\xc0\x07":        nil,
	"\x03\x02\x01a\xfe\x01b\x02-0": nil,
	"\x04\x02\x01b\x01v\x01a\x01v": nil,
	"\x12\x01\x02" + ones("", 1):   nil,
	streamWith(group("g", "c", 2)): nil,

	"\x09\x07\x01\x01f\x01\x00v\xff":                                nil,
	"\x0a\x0e\x0e\x00\x00\x00\x0a\x00\x00\x00\x01\x00\x00\x01a\xff": nil,
	"\x0b\x0a\x02\x00\x00\x00\x01\x00\x00\x00\x07\x00":              nil,
	"\x11\x0c\x0c\x00\x00\x00\x02\x00\x81a\x02\x05\x01\xff":         nil,
	"\x16\x01\x01f\x01v\xff\xff\xff\xff\xff\xff\xff\xff":            nil, // Valkey's hash, after HPERSIST
	"\x16\x01\x01f\x01v\x00\x00\x00\x00\x00\x04\x00\x00":            ErrFieldTTL,
	"\x18\x00\x00\x00\x00\x00\x04\x00\x00\x01\x01\x01f\x01v":        ErrFieldTTL,
	streamWith(group("g", "c", 0), group("g", "d", 0)):              collection.ErrDuplicate,

	"\x01\x00":                     errEmpty,
	"\x02\x03\x017\x01a\xc0\x07":   collection.ErrDuplicate,
	"\x04\x02\x01a\x01v\x01a\x01w": collection.ErrDuplicate,
	"\x03\x02\x01a\xfe\x01a\xff":   collection.ErrDuplicate,
	"\x03\x01\x01a\xfd":            rdb.ErrCorrupt,
	"\x07\x01\x00":                 ErrType,
	"\x00\xc3\x00" + length(2<<20): rdb.ErrTooLong,
}

func TestDecode(t *testing.T) {
	for value, want := range examples {
		if _, err := decodeWithinBudget(t, value); !errors.Is(err, want) {
			t.Errorf("%q: got %v, want %v", value, err, want)
		}
	}
}

// No payload causes a panic or an allocation that was not charged. A value that is accepted is well formed, and
// survives DUMP and RESTORE. The test adds the checksum, which the fuzzer could not guess.
func FuzzDecode(f *testing.F) {
	for value := range examples {
		f.Add(value)
	}
	f.Fuzz(func(t *testing.T, value string) {
		v, err := decodeWithinBudget(t, value)
		if err != nil {
			return
		}
		if v.Form != node.Plain {
			checkCollection(t, v)
		}
		payload, err := Encode(v)
		if errors.Is(err, rdb.ErrNotPortable) {
			return
		}
		again, err := Decode(payload, maxString, func(int) error { return nil })
		if err != nil {
			t.Fatalf("the dump of an accepted value: %v", err)
		}
		if v.Form == node.Stream { // a dump lacks the active times of consumers
			if second, _ := Encode(again); !bytes.Equal(second, payload) {
				t.Errorf("got the dump %q, want %q", second, payload)
			}
		} else if !reflect.DeepEqual(again, v) {
			t.Errorf("got %q, want %q", again.Items, v.Items)
		}
	})
}

func checkCollection(t *testing.T, v Value) {
	stored := collection.Append(nil, v.Items)
	_, ok := collection.Open(v.Form, nil, stored, nil, collection.Sizes{})
	switch v.Form {
	case node.Stream:
		_, ok = stream.Decode(stored)
	case node.SortedSet:
		var scores []float64
		for pair := range slices.Chunk(v.Items, 2) {
			score, _ := collection.Score(pair[1])
			scores = append(scores, score)
		}
		ok = ok && slices.IsSorted(scores)
	}
	if !ok {
		t.Fatalf("%q is not a valid %v", v.Items, v.Form)
	}
}
