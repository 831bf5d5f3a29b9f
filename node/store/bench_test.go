package store_test

import (
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"testing"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

// benchStores runs a benchmark against an in-memory store, and against a disk store with production settings.
func benchStores(b *testing.B, bench func(b *testing.B, s kv.Store)) {
	b.Run("memory", func(b *testing.B) { bench(b, store.NewMemory()) })
	b.Run("pebble", func(b *testing.B) { bench(b, openPebble(b, b.TempDir(), store.DefaultPebbleOptions())) })
}

var value100 = make([]byte, 100)

func benchRecord(i uint64) kv.Record {
	key := fmt.Append(nil, "bench-key-", i)
	return kv.Record{Place: ring.Hash(key), Key: key, Value: value100, Version: kv.Version{Time: 1 + i, Origin: 1}}
}

// prefill stores n records.
func prefill(b *testing.B, s kv.Store, n int) {
	b.Helper()
	batch := make([]kv.Record, 1000)
	for i := 0; i < n; i += len(batch) {
		for j := range batch {
			batch[j] = benchRecord(uint64(i + j))
		}
		if _, err := s.Apply(batch); err != nil {
			b.Fatal(err)
		}
	}
}

func BenchmarkApply(b *testing.B) {
	benchStores(b, func(b *testing.B, s kv.Store) {
		var next atomic.Uint64
		one := func() {
			if _, err := s.Apply([]kv.Record{benchRecord(next.Add(1))}); err != nil {
				b.Error(err)
			}
		}
		b.Run("1 writer", func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				one()
			}
		})
		b.Run("64 writers", func(b *testing.B) {
			b.ReportAllocs()
			b.SetParallelism(32) // times GOMAXPROCS
			b.RunParallel(func(pb *testing.PB) {
				for pb.Next() {
					one()
				}
			})
		})
		b.Run("batches of 256", func(b *testing.B) {
			b.ReportAllocs()
			batch := make([]kv.Record, 256)
			for b.Loop() {
				for i := range batch {
					batch[i] = benchRecord(next.Add(1))
				}
				if _, err := s.Apply(batch); err != nil {
					b.Fatal(err)
				}
			}
		})
	})
}

// BenchmarkOverwrite overwrites existing records in small batches, as clients do.
func BenchmarkOverwrite(b *testing.B) {
	const n = 100_000
	benchStores(b, func(b *testing.B, s kv.Store) {
		prefill(b, s, n)
		b.ReportAllocs()
		rng := rand.New(rand.NewPCG(1, 2))
		batch := make([]kv.Record, 8)
		time := uint64(n)
		for b.Loop() {
			for i := range batch {
				time++
				batch[i] = benchRecord(rng.Uint64N(n))
				batch[i].Version.Time = time
			}
			if _, err := s.Apply(batch); err != nil {
				b.Fatal(err)
			}
		}
	})
}

func BenchmarkGet(b *testing.B) {
	const n = 100_000
	benchStores(b, func(b *testing.B, s kv.Store) {
		prefill(b, s, n)
		for _, test := range []struct {
			name string
			key  func(i uint64) []byte
			want bool
		}{
			{"present", func(i uint64) []byte { return benchRecord(i).Key }, true},
			{"absent", func(i uint64) []byte { return fmt.Append(nil, "none-", i) }, false},
		} {
			b.Run(test.name, func(b *testing.B) {
				b.ReportAllocs()
				b.SetParallelism(32)
				var readers atomic.Uint64
				b.RunParallel(func(pb *testing.PB) {
					rng := rand.New(rand.NewPCG(readers.Add(1), 0))
					for pb.Next() {
						key := test.key(rng.Uint64N(n))
						if _, ok, err := s.GetAt(ring.Hash(key), key); ok != test.want || err != nil {
							b.Error(ok, err)
						}
					}
				})
			})
		}
	})
}

// BenchmarkDigest digests 100,000 records: the whole ring, and a range that ends inside a shard.
func BenchmarkDigest(b *testing.B) {
	benchStores(b, func(b *testing.B, s kv.Store) {
		prefill(b, s, 100_000)
		for name, arc := range map[string]ring.Arc{"full": ring.FullArc(), "third": {After: ring.ID{0x20, 1}, Through: ring.ID{0x75, 1}}} {
			b.Run(name, func(b *testing.B) {
				b.ReportAllocs()
				for b.Loop() {
					if _, err := s.Digest([]ring.Arc{arc}); err != nil {
						b.Fatal(err)
					}
				}
			})
		}
	})
}

// BenchmarkBatches measures the time per record of the batches that an owner sends, without the cost of preparing them.
func BenchmarkBatches(b *testing.B) {
	const n = 200_000
	for _, test := range []struct {
		name, keys string
		size       int
		tombstones bool
	}{
		{"5 values", "key-%d", 5, false},
		{"300 values", "key-%d", 300, false},
		{"40000 tombstones", "{tag}%d", 40_000, true},
	} {
		records := make([]kv.Record, n)
		for i := range records {
			key := fmt.Appendf(nil, test.keys, i)
			records[i] = kv.Record{Place: ring.BySlot.Of(key), Key: key, Value: value100, Version: version(1)}
		}
		b.Run(test.name, func(b *testing.B) {
			benchStores(b, func(b *testing.B, s kv.Store) {
				if _, err := s.Apply(records); err != nil {
					b.Fatal(err)
				}
				b.ReportAllocs()
				batch := make([]kv.Record, test.size)
				next := 0
				for b.Loop() {
					for i := range batch {
						batch[i] = records[next%n]
						batch[i].Version, batch[i].Tombstone = version(2+next), test.tombstones
						next++
					}
					if _, err := s.Apply(batch); err != nil {
						b.Fatal(err)
					}
				}
				b.ReportMetric(float64(b.Elapsed())/float64(next), "ns/record")
			})
		})
	}
}

// BenchmarkGetUncached reads from a disk store that is much larger than its cache. The numbers of keys and bytes are a
// tenth of those of a server with three million keys and default settings.
func BenchmarkGetUncached(b *testing.B) {
	const n = 300_000
	opts := store.DefaultPebbleOptions()
	opts.CacheBytes, opts.MemTableBytes = 96<<20/10, opts.MemTableBytes/10
	s := openPebble(b, b.TempDir(), opts)
	prefill(b, s, n)
	rng := rand.New(rand.NewPCG(1, 2))
	b.Run("record", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			r := benchRecord(rng.Uint64N(n))
			if _, ok, err := s.GetAt(r.Place, r.Key); !ok || err != nil {
				b.Fatal(ok, err)
			}
		}
	})
	b.Run("version", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			r := benchRecord(rng.Uint64N(n))
			if v, err := s.VersionAt(r.Place, r.Key); v != r.Version || err != nil {
				b.Fatal(v, err)
			}
		}
	})
}
