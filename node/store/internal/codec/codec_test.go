package codec

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

func diskKey(key []byte) []byte { return AppendDiskKey(nil, ring.Hash(key), key) }

func encode(r kv.Record) []byte {
	dst := make([]byte, EncodedBytes(&r))
	EncodeRecord(dst, diskKey(r.Key), &r)
	return dst
}

func promise(through byte, n int) kv.Promise {
	t := kv.Ballot{Epoch: uint64(n), Owner: ring.ID{through}}
	member := func(i int) kv.Member {
		return kv.Member{Process: ring.ID{byte(i)}, Birth: uint64(i), Addr: fmt.Sprintf("10.0.0.%d:7400", i)}
	}
	d := kv.Promise{Arc: ring.Arc{After: ring.ID{through - 1}, Through: ring.ID{through}}, Promised: t, Settled: t, Group: []kv.Member{member(1), member(n)}}
	if n%2 == 0 {
		d.Before, d.Filled = []kv.Member{member(3)}, t
	}
	return d
}

func FuzzDecodeRecord(f *testing.F) {
	value, deleted := kv.Record{Value: []byte("v")}, kv.Record{Tombstone: true}
	for i, r := range []kv.Record{value, {}, deleted, value, deleted, value} {
		r.Version, r.Request = kv.Version{Time: uint64(i+1) << 16, Origin: 7}, kv.RequestID{byte(i), 1}
		r.Key = fmt.Append(nil, "k", i)
		r.Place = ring.Hash(r.Key)
		if i >= 3 {
			r.History = kv.History("\x00" + strings.Repeat("h", 41))
		}
		if i >= 4 {
			r.Receipts = "receipts"
		}
		r.Manifest = i == 1 || i == 3
		if i%2 == 1 {
			r.Expires = 1 << 40
		}
		if i == 3 || i == 5 {
			r.Flags, r.Form = 1<<63, kv.Form(i)
		}
		f.Add(r.Key, encode(r))
	}
	f.Fuzz(func(t *testing.T, key, raw []byte) {
		r, err := DecodeRecord(diskKey(key), raw)
		if err != nil {
			if !errors.Is(err, kv.ErrCorrupt) {
				t.Errorf("%v is no kv.ErrCorrupt", err)
			}
			return
		}
		if again := encode(r); !bytes.Equal(again, raw) {
			t.Errorf("%x decodes to %+v, which encodes to %x", raw, r, again)
		}
	})
}

func FuzzEncodeRecord(f *testing.F) {
	f.Add([]byte("key"), []byte("value"), uint64(1), uint64(2), false, uint8(0), int64(3), uint64(7), uint8(1))
	f.Add([]byte("\x00"), []byte(nil), uint64(1<<63), uint64(0), true, uint8(16), int64(0), uint64(0), uint8(0))
	f.Fuzz(func(t *testing.T, key, value []byte, time, origin uint64, deleted bool, outcomes uint8, expires int64, flags uint64, form uint8) {
		history := kv.History("")
		if outcomes > 0 {
			history = kv.History("\x00" + strings.Repeat("h", 41*int(outcomes%17)))
		}
		r := kv.Record{
			Place: ring.Hash(key), Key: key, Value: append([]byte{}, value...), Tombstone: deleted, History: history, Manifest: !deleted && outcomes%2 == 1,
			Version: kv.Version{Time: time, Origin: origin}, Request: kv.RequestID{byte(origin), 15: byte(time)}, Expires: max(expires, 0),
			Flags: flags, Form: kv.Form(form),
		}
		if deleted {
			r.Value = nil
		}
		got, err := DecodeRecord(diskKey(key), encode(r))
		if err != nil || !reflect.DeepEqual(got, r) {
			t.Errorf("got %+v, %v, want %+v", got, err, r)
		}
	})
}

func FuzzDecodePromise(f *testing.F) {
	key := AppendPromiseKey(nil, ring.ID{2})
	for n := range 4 {
		f.Add(EncodePromise(key, new(promise(2, n))))
	}
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, raw []byte) {
		if end := len(raw) - ChecksumBytes; end >= 0 {
			binary.BigEndian.PutUint32(raw[end:], Checksum(key, raw[:end]))
		}
		d, err := DecodePromise(key, raw)
		if err != nil {
			if !errors.Is(err, kv.ErrCorrupt) {
				t.Errorf("got %v", err)
			}
			return
		}
		again, err := DecodePromise(key, EncodePromise(key, &d))
		if err != nil || !reflect.DeepEqual(again, d) {
			t.Errorf("%+v became %+v, %v", d, again, err)
		}
	})
}
