package contract_test

import (
	"errors"
	"testing"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/contract/bulk"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

// decoding is an application's wrapper that changes what it reads, as one that encrypts values would.
type decoding struct{ *store.Memory }

func (d decoding) GetAt(at ring.ID, key []byte) (kv.Record, bool, error) {
	r, ok, err := d.Memory.GetAt(at, key)
	r.Value = []byte("decoded")
	return r, ok, err
}

func TestStoreOf(t *testing.T) {
	m, key := store.NewMemory(), []byte("k")
	if _, err := m.Apply([]kv.Record{{Place: ring.Hash(key), Key: key, Value: []byte("raw"), Version: kv.Version{Time: 1}}}); err != nil {
		t.Fatal(err)
	}
	type abilities struct {
		value                 string
		counts, views, prompt bool
	}
	for _, test := range []struct {
		name  string
		store kv.Store
		want  abilities
	}{
		{"ours", m, abilities{"raw", true, true, true}},
		{"our wrapper", struct{ contract.Store }{contract.StoreOf(m)}, abilities{"raw", true, true, true}},
		{"an application's wrapper", decoding{m}, abilities{"decoded", false, true, true}},
		{"an application's store", struct{ kv.Store }{decoding{m}}, abilities{value: "decoded"}},
	} {
		s := contract.StoreOf(test.store)
		records, err := s.ReadBatch(ring.FullArc(), kv.Cursor{}, bulk.Limit{Records: 10, Bytes: bulk.MaxBytes})
		if err != nil || len(records) != 1 {
			t.Fatalf("%s: got %v, %v; want one record", test.name, records, err)
		}
		_, uncounted := s.Census().Journals(ring.FullArc())
		view, err := s.OpenView([]ring.Arc{ring.FullArc()})
		if err == nil {
			view.Close()
		}
		if got := (abilities{string(records[0].Value), uncounted == nil, err == nil, s.Prompt()}); got != test.want {
			t.Errorf("%s: got %+v, want %+v", test.name, got, test.want)
		}
	}
}

// unhealthy is an application's wrapper with its own health check. Its slice makes a comparison of two such values panic.
type unhealthy struct {
	*store.Pebble
	errs []error
}

func (u unhealthy) Strained() error { return errors.Join(u.errs...) }

func TestStoreOfDisk(t *testing.T) {
	p := new(store.Pebble)
	if contract.StoreOf(p).ReadAhead() == nil {
		t.Error("our store does not read ahead")
	}
	s := contract.StoreOf(unhealthy{p, []error{kv.ErrStoreFull}})
	if s.ReadAhead() != nil {
		t.Error("reading ahead bypasses an application's wrapper")
	}
	if err := s.Health().Strained(); !errors.Is(err, kv.ErrStoreFull) {
		t.Errorf("got the health %v, want that of the wrapper", err)
	}
}
