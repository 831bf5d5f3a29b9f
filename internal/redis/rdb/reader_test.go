package rdb

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/chordkv/chord/internal/testutil/testtier"
)

// servers wrote the snapshots in testdata; see generate.sh there.
var servers = []string{"redis-6.2", "redis-7.0", "redis-7.4", "redis-8.8", "valkey-9.1"}

func snapshotOf(t testing.TB, server string) []byte {
	t.Helper()
	file, err := os.ReadFile(filepath.Join("testdata", server+".rdb"))
	if err != nil {
		t.Fatal(err)
	}
	return file
}

// printer is a Visitor that describes each part of a value.
type printer []string

func (p *printer) add(format string, args ...any) { *p = append(*p, fmt.Sprintf(format, args...)) }

func (p *printer) Item(item []byte) {
	if len(item) > 40 && bytes.Count(item, []byte("x")) == len(item) {
		p.add("x*%d", len(item))
	} else {
		p.add("%s", item)
	}
}

func (p *printer) Field(name, value []byte, expires int64) {
	p.add("%s=%s%s", name, value, until(expires))
}

func (p *printer) Member(name []byte, score float64) { p.add("%s=%v", name, score) }
func (p *printer) Entry(id ID, fields [][]byte)      { p.add("%d%s", id, fields) }

func (p *printer) Stream(s *StreamState) {
	p.add("last%d deleted%d added=%d", s.Last, s.MaxDeleted, s.Added)
	for _, g := range s.Groups {
		p.add("group:%s%d", g.Name, g.Last)
		for _, e := range g.Pending {
			owner := []byte("released")
			if e.Consumer != Released {
				owner = g.Consumers[e.Consumer].Name
			}
			p.add("%s%d*%d%s", owner, e.ID, e.Deliveries, until(e.Delivered))
		}
	}
	if s.Producers > 0 {
		*p = printer{fmt.Sprint("producers=", s.Producers)} // the server has chosen the IDs
	}
}

func until(millis int64) string {
	if millis == 0 {
		return ""
	}
	return fmt.Sprint("@", millis)
}

var typeNames = strings.Fields("string list set zset hash stream array module function")

// describe reads a whole snapshot, and returns a description of each key by its database and name.
func describe(in *bufio.Reader, limit int) (map[string]string, error) {
	r, err := NewReader(in, limit)
	if err != nil {
		return nil, err
	}
	all := make(map[string]string)
	for {
		k, err := r.Next()
		if errors.Is(err, io.EOF) {
			return all, nil
		} else if err != nil {
			return nil, err
		}
		var p printer
		if err := r.Value(&p); errors.Is(err, ErrTooLong) {
			p = printer{"too long"}
		} else if err != nil {
			return nil, err
		}
		if k.Type == Set || k.Type == Hash || k.Type == SortedSet {
			slices.Sort(p)
		}
		all[fmt.Sprintf("%d/%s", k.Database, k.Name)] = typeNames[k.Type] + k.Module + until(k.Expires) + " " + strings.Join(p, " ")
	}
}

func describeFile(file []byte) (map[string]string, error) {
	return describe(bufio.NewReader(bytes.NewReader(file)), 1<<20)
}

// contents returns what testdata/commands.txt leaves in a server.
func contents(server string) map[string]string {
	want := map[string]string{
		"0/string":     "string a\x00\xff\r\n",
		"0/empty":      "string ",
		"0/int8":       "string -100",
		"0/int16":      "string 30000",
		"0/int32":      "string -2000000000",
		"0/int64":      "string 9000000000",
		"0/007":        "string 007",
		"0/compressed": "string " + strings.Repeat("\x00", 300) + "end",
		"0/expiring":   "string@4102444800123 v",
		"0/list:integers": "list 0 12 13 127 128 -1 4095 -4096 4096 32767 -32768 32768 8388607 -8388608 8388608 " +
			"2147483647 -2147483648 2147483648 -9223372036854775808",
		"0/list:lengths": "list  x*63 x*64 x*4095 x*4096 x*16378 x*16384",
		"0/list:plain":   "list a 012345678901234567890123456789 b",
		"0/set:int16":    "set -2 1",
		"0/set:int32":    "set -70000 1",
		"0/set:int64":    "set -5000000000 1",
		"0/set:small":    "set 1 a",
		"0/set:table":    "set 1 a b c",
		"0/hash:small":   "hash 2=b a=1",
		"0/hash:table":   "hash a=1 b=2 c=3 d=",
		"0/zset:small":   "zset 7=+Inf a=1 b=-2.5",
		"0/zset:table":   "zset a=1 b=0.1 c=-Inf d=1e+300 e=1",
		"0/stream": "stream {1 1}[a 1 b 2] {2 0}[c 5] {3 5}[a 6] {18446744073709551615 0}[a 7] " +
			"last{18446744073709551615 0} deleted{1 2} added=5 group:idle{18446744073709551615 0} " +
			"group:workers{2 0} bob{1 2}*7@1000 ann{2 0}*1@2000",
		"0/stream:empty": "stream last{0 0} deleted{0 0} added=0 group:g{0 0}",
		"0/":             "function ",
		"15/string":      "string other",
		"1/ttl:small":    "hash a=1@4102444800123 b=2",
		"1/ttl:table":    "hash a=1@4102444800123 b=2@4102444800456 c=3 d=4",
		"1/released":     "stream {1 1}[a 1] last{1 1} deleted{0 0} added=1 group:g{0 0} ann{1 1}*1@1000",
	}
	switch server {
	case "redis-6.2":
		delete(want, "0/")
		want["0/stream"] = strings.Replace(want["0/stream"], "deleted{1 2} added=5", "deleted{0 0} added=4", 1)
		fallthrough
	case "redis-7.0":
		want["1/ttl:small"], want["1/ttl:table"] = "hash a=1 b=2", "hash a=1 b=2 c=3 d=4"
	case "redis-8.8":
		want["1/released"] = strings.Replace(want["1/released"], "ann{1 1}*1@1000", "released{1 1}*1", 1)
		want["1/vectors"], want["1/array"], want["1/producers"] = "modulevectorset ", "array ", "stream producers=1"
	}
	return want
}

func TestRealSnapshots(t *testing.T) {
	const tail = "*1\r\n$4\r\nPING\r\n"
	for _, server := range servers {
		file := append(snapshotOf(t, server), tail...)
		for _, source := range []io.Reader{bytes.NewReader(file), iotest.OneByteReader(bytes.NewReader(file))} {
			in := bufio.NewReader(source)
			got, err := describe(in, 1<<20)
			if err != nil {
				t.Fatalf("%s: %v", server, err)
			}
			want := contents(server)
			for key := range maps.Keys(want) {
				if got[key] != want[key] {
					t.Errorf("%s: %s is %q, want %q", server, key, got[key], want[key])
				}
			}
			if rest, _ := io.ReadAll(in); len(got) != len(want) || string(rest) != tail {
				t.Errorf("%s: %d keys and then %q, want %d and %q", server, len(got), rest, len(want), tail)
			}
		}
	}
}

// No current server writes these encodings, but they load them.
func TestOldEncodings(t *testing.T) {
	got, err := describeFile([]byte("REDIS0004" +
		"\xfd\x01\x00\x00\x00\x01\x01l\x02\x01a\xc0\x05" +
		"\xf8\x05\x03\x01z\x02\x01a\x031.5\x01b\xff" +
		"\x0a\x01p\x0e\x0e\x00\x00\x00\x0a\x00\x00\x00\x01\x00\x00\x01a\xff" +
		"\x09\x01m\x14\x02\x01a\x01\x02x??\xfe\x02\x00\x00\x00bb\x02\x00yy\xff" +
		"\xff"))
	want := map[string]string{"0/m": "hash a=x bb=yy", "0/l": "list@1000 a 5", "0/z": "zset a=1.5 b=-Inf", "0/p": "list a"}
	if err != nil || !maps.Equal(got, want) {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestLongStringsAreSkipped(t *testing.T) {
	for _, server := range servers {
		got, err := describe(bufio.NewReader(bytes.NewReader(snapshotOf(t, server))), 100)
		want := contents(server)
		want["0/compressed"], want["0/list:lengths"] = "string too long", "list too long"
		if err != nil || !maps.Equal(got, want) {
			t.Errorf("%s: got %q, %v", server, got, err)
		}
	}
}

// An entry with very many short fields is too long as a whole. A deleted one does not affect the rest of its stream.
func TestLongStreamEntriesAreSkipped(t *testing.T) {
	const fields = 100
	integers := func(numbers ...byte) (items []byte) {
		for _, n := range numbers {
			items = append(items, n, 1)
		}
		return items
	}
	ones := bytes.Repeat(integers(1), fields)
	for flags, want := range map[byte]string{2: "stream too long", 3: "stream {1 2}[4 5] last{1 2} deleted{0 0} added=1"} {
		live := 4 - flags
		items := slices.Concat(integers(live, 2-live, fields), ones, integers(0, flags, 0, 1), ones, integers(0, 0, 0, 2, 1, 4, 5, 0))
		size := uint32(len(items) + 7)
		file := binary.BigEndian.AppendUint64([]byte("REDIS0004\x0f\x01s\x01\x10"), 1)
		file = binary.BigEndian.AppendUint32(append(file, 0, 0, 0, 0, 0, 0, 0, 0, 0x80), size)
		file = slices.Concat(binary.LittleEndian.AppendUint32(file, size), []byte{0xff, 0xff}, items, []byte{0xff, live, 1, 2, 0, 0xff})
		if got, err := describe(bufio.NewReader(bytes.NewReader(file)), fields); err != nil || got["0/s"] != want {
			t.Errorf("flags %d: got %q, %v; want %q", flags, got, err, want)
		}
	}
}

// A small file cannot fill the memory with the compressed names of consumer groups.
func TestGroupNamesAreBounded(t *testing.T) {
	testtier.FullOnly(t)
	const references, groups = 4000, 80
	name := append([]byte{0, 'a'}, bytes.Repeat([]byte{0xe0, 0xff, 0}, references)...)
	group := binary.BigEndian.AppendUint32([]byte{0xc3, 0x80}, uint32(len(name)))
	group = slices.Concat(binary.BigEndian.AppendUint32(append(group, 0x80), 1+264*references), name, []byte{0, 0, 0, 0})
	file := binary.BigEndian.AppendUint32([]byte("REDIS0004\x0f\x01s\x00\x00\x00\x00\x80"), groups)
	file = slices.Concat(file, bytes.Repeat(group, groups), []byte{0xff})
	if got, err := describe(bufio.NewReader(bytes.NewReader(file)), 2<<20); err != nil || got["0/s"] != "stream too long" {
		t.Errorf("got %.100q, %v", got["0/s"], err)
	}
}

// verify reads a snapshot without looking at its values.
func verify(file []byte) (checksummed bool, err error) {
	r, err := NewReader(bufio.NewReader(bytes.NewReader(file)), 1<<20)
	for err == nil {
		_, err = r.Next()
	}
	if errors.Is(err, io.EOF) {
		return r.Checksummed(), nil
	}
	return false, err
}

func TestEveryCutAndChangeIsDetected(t *testing.T) {
	for _, server := range []string{"redis-6.2", "redis-8.8"} {
		file := snapshotOf(t, server)
		stride := testtier.Pick(7, 1) // odd, so that the changed bit takes every position in a byte
		for i := 0; i < len(file); i += stride {
			if _, err := verify(file[:i]); !errors.Is(err, io.ErrUnexpectedEOF) {
				t.Fatalf("%s cut to %d bytes: %v", server, i, err)
			}
			changed := bytes.Clone(file)
			changed[i] ^= 1 << (i % 8)
			if checksummed, err := verify(changed); err == nil && (checksummed || i >= headerBytes) || !Detect(changed) {
				t.Fatalf("%s with byte %d changed: %v, detected as a snapshot: %v", server, i, err, Detect(changed))
			}
		}
	}
}

func TestChecksumIsOptional(t *testing.T) {
	file := snapshotOf(t, "valkey-9.1")
	if checksummed, err := verify(file); !checksummed || err != nil {
		t.Errorf("with a checksum: %v, %v", checksummed, err)
	}
	clear(file[len(file)-8:])
	if checksummed, err := verify(file); checksummed || err != nil {
		t.Errorf("without a checksum: %v, %v", checksummed, err)
	}
}

func TestUnreadableSnapshotsAreExplained(t *testing.T) {
	for file, want := range map[string]string{
		"REDIS0099\xfe\x00\x63\x01k":          "too new",
		"VALKEY081\xfe\x00\x17\x01k":          "too new",
		"REDIS0011\xfe\x00\x63\x01k":          "corrupt",
		"REDIS0008\xfe\x00\x06\x01k":          "too old",
		"REDIS0003\x09\x01k\x04\x01\x01a\xff": "invalid zipmap",
		"VALKEY080\xfe\x00\xf3":               "slot migration",
	} {
		if _, err := verify([]byte(file)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", file, err, want)
		}
	}
}

// FuzzReader checks that no input causes a panic, or an allocation that its size does not justify.
func FuzzReader(f *testing.F) {
	for _, server := range servers {
		f.Add(snapshotOf(f, server))
	}
	const huge, large = "\x81\x7f\xff\xff\xff\xff\xff\xff\xff", "\x80\x03\x00\x00\x00"
	for code := range byte(len(encodings)) {
		for _, value := range []string{huge, large, "\x01" + large, "\xc3\x01" + large + "a", "\xc3" + large + large, "\x01\xc3\x01" + huge} {
			f.Add([]byte("REDIS0014" + string([]byte{code}) + "\x01k" + value))
		}
	}
	f.Fuzz(func(t *testing.T, file []byte) {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, _ = verify(file)
		runtime.ReadMemStats(&after)
		// LZF expands a byte to 88, and each of those can be a field name in a stream.
		if got, most := after.TotalAlloc-before.TotalAlloc, uint64(1<<20+len(file)*maxExpansion*128); got > most {
			t.Errorf("%d bytes of input allocated %d", len(file), got)
		}
	})
}
