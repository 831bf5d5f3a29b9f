package host

import (
	"context"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/internal/dataformat/redo"
	"github.com/chordkv/chord/internal/host/frontend"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
)

// leaveJournal puts the stores into the state after a crash: they have the journal of a transaction that gives some
// keys a value, but none of those keys. The tag must not have been used before.
func leaveJournal(t *testing.T, r Ring, db int, value string, names ...string) {
	t.Helper()
	journal := node.Record{
		Key: kv.JournalOf([]byte(keyspace.DatabasePrefix(db) + names[0])), Value: []byte{1}, // inline
		Version: node.Version{Time: uint64(time.Now().UnixMilli()-1) << 16}, Flags: redo.JournalFlags,
	}
	journal.Place = ring.BySlot.Of(journal.Key)
	text := func(b []byte, s string) []byte { return append(binary.AppendUvarint(b, uint64(len(s))), s...) }
	later := journal.Version.Time
	for _, name := range names {
		// A record has its bits, its key without a shared prefix, its time relative to the previous record, and its value.
		b := text(append(journal.Value, 2, 0), keyspace.DatabasePrefix(db)+name)
		journal.Value, later = text(binary.AppendUvarint(b, later), value), 0
	}
	for _, p := range r {
		if _, err := p.data.Records.Apply([]node.Record{journal}); err != nil {
			t.Fatal(err)
		}
	}
}

// scanNames returns the names of the keys in a database, as an export finds them.
func scanNames(t *testing.T, c *rpc.Client, db int) (names []string) {
	t.Helper()
	opts := rpc.ScanOptions{Page: 2, Only: func(key []byte) bool { return keyspace.DatabaseOf(key) == db }}
	err := c.Scan(t.Context(), ring.FullArc(), node.Cursor{}, opts, func(r node.Record) error {
		names = append(names, strings.TrimPrefix(string(r.Key), keyspace.DatabasePrefix(db)))
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return names
}

func wantNames(t *testing.T, reader string, got, want []string) {
	t.Helper()
	if slices.Sort(got); !slices.Equal(got, want) {
		t.Errorf("%s: got %q, want %q", reader, got, want)
	}
}

// Every reader that lists keys finds those of a transaction that a crash has left in its journal. Each reader has
// databases of its own, so that it is the first to use the tag.
func TestReadersFindJournaledKeys(t *testing.T) {
	t.Parallel()
	cfgs := []Config{inMemory(), inMemory(), inMemory()}
	for i := range cfgs {
		cfgs[i].Resp, cfgs[i].Memcached, cfgs[i].Admin, cfgs[i].AllowFlush = "127.0.0.1:0", "127.0.0.1:0", "127.0.0.1:0", true
	}
	r := runRing(t, cfgs, Options{})
	redis, native := newRedisClient(t, visit(t, r[0].Doors()[0])), client(t, r[0].Addr())
	scanNames(t, native, 0) // waits for the elections
	leave := func(db int) []string {
		names := strings.Fields(fmt.Sprintf("{t%d}a {t%[1]d}b {t%[1]d}c", db))
		redis.must("SELECT", db)
		leaveJournal(t, r, db, "v", names...)
		return names
	}
	listers := []struct {
		name string
		list func(db int) []string
	}{
		{"Scan", func(db int) []string { return scanNames(t, native, db) }},
		{"KEYS", func(int) []string { return strings.Fields(redis.must("KEYS", "*")) }},
		{"SCAN", func(int) (names []string) {
			for cursor, more := "0", true; more; more = cursor != "0" {
				reply := strings.Fields(redis.must("SCAN", cursor, "COUNT", 1))
				cursor, names = reply[0], append(names, reply[1:]...)
			}
			return names
		}},
		{"WatchPrefix", func(db int) (names []string) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			prefix, opts := keyspace.DatabasePrefix(db), rpc.PrefixOptions{Begun: func(int) { cancel() }}
			err := native.WatchPrefix(ctx, []byte(prefix), opts, func(key []byte, _ node.Result) error {
				names = append(names, string(key[len(prefix):]))
				return nil
			})
			if ctx.Err() == nil {
				t.Error(err)
			}
			return names
		}},
		{"the dashboard", func(db int) (names []string) {
			type page struct {
				Keys  []struct{ Key string }
				After string
				Done  bool
			}
			for p, status := (page{}), http.StatusOK; !p.Done && status == http.StatusOK; {
				p, status = ask[page](t, "GET", fmt.Sprint("http://", r[0].AdminAddr(), "/api/v1/keys?limit=1&db=", db, "&after=", p.After), "")
				for _, k := range p.Keys {
					name, _ := base64.RawURLEncoding.DecodeString(k.Key)
					names = append(names, string(name))
				}
			}
			return names
		}},
	}
	for _, first := range []int{1, 16} { // ordinary and single-shard databases
		for i, l := range listers {
			want := leave(first + i)
			wantNames(t, fmt.Sprint(l.name, " in database ", first+i), l.list(first+i), want)
		}
		db := first + len(listers)
		leave(db)
		redis.want("{t", "RANDOMKEY")
		leave(db + 1)
		redis.want(":3", "DBSIZE")
		for i, flush := range []string{"FLUSHDB", "FLUSHALL"} {
			names := leave(db + 2 + i)
			redis.must(flush)
			redis.want(":0", "EXISTS", names[0], names[1], names[2])
		}
	}
	names := leave(31)
	wantNames(t, "KEYS in a script", strings.Fields(redis.must("EVAL", "return redis.call('KEYS', '*')", 0)), names)
	names = leave(0)
	converse(t, r[0].Doors()[1], "flush_all\r\n", "OK")
	redis.want(":0", "EXISTS", names[0], names[1], names[2])
}

// A client needs no access to the journal, and no write access, to find its keys.
func TestLimitedTokenFindsJournaledKeys(t *testing.T) {
	t.Parallel()
	p, doors := startAllDoors(t, func(cfg *Config) { cfg.TLS = TLSOn })
	c := newRedisClient(t, visit(t, doors[frontend.Resp]))
	c.must("AUTH", tokenFor(t, p, "client:reports db:1 read-all"))
	c.must("SELECT", 1)
	c.want(":0", "DBSIZE")
	leaveJournal(t, Ring{p}, 1, "v", "{t}a", "{t}b")
	leaveJournal(t, Ring{p}, 2, "v", "{u}secret")
	wantNames(t, "KEYS", strings.Fields(c.must("KEYS", "*")), []string{"{t}a", "{t}b"})
}

// A backup of a busy server contains journals, although no server has failed.
func TestScanAfterARestore(t *testing.T) {
	t.Parallel()
	cfg, backup := onDisk(t), filepath.Join(t.TempDir(), "backup")
	cfg.Bootstrap, cfg.TLS = 1, Off
	stop, end := context.WithCancel(t.Context())
	defer end()
	r, err := StartRing(stop, []Config{cfg}, Options{TuneStore: smallStore})
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() { done <- r.Run(stop, context.Background()) }()
	put(t, r[0].Addr(), "key", "v")
	leaveJournal(t, r, 16, "v", "a", "b", "c")
	err = r[0].data.Backup(backup)
	end()
	cfg.Data = filepath.Join(t.TempDir(), "restored")
	if err := errors.Join(err, <-done, store.Restore(t.Context(), backup, cfg.Data, new(atomic.Int64))); err != nil {
		t.Fatal(err)
	}
	wantNames(t, "Scan", scanNames(t, client(t, mustStart(t, cfg).addr), 16), []string{"a", "b", "c"})
}

// The tasks that read a server's own store have its journals completed, however long their tags are.
func TestLocalReadersFinishJournals(t *testing.T) {
	t.Parallel()
	r := startDoors(t, 1)
	p := r[0]
	put(t, p.Addr(), "key", "v")
	for name, read := range map[string]func(context.Context) error{
		"the sweep": p.newPageSweeper().sweep,
		"the check of recovered collections": func(ctx context.Context) error {
			return p.recovery.eachHead(ctx, ring.FullArc(), func([]byte) error { return nil })
		},
	} {
		key := fmt.Appendf(nil, "{%*s}", p.cfg.MaxKeyBytes-2, name)
		leaveJournal(t, r, 0, "v", string(key))
		scanNames(t, client(t, p.Addr()), 1) // waits for the elections, and reads no key of the journal
		if err := read(t.Context()); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if stored, _, err := p.data.Records.GetAt(ring.BySlot.Of(key), key); err != nil || !stored.Exists() {
			t.Errorf("%s has not completed the journal: %v", name, err)
		}
	}
}

// The keys of a journal do not escape a database's bound, although no client uses their tag.
func TestJournaledKeysAreEvicted(t *testing.T) {
	t.Parallel()
	r, _ := startEvicting(t, "1=1MiB")
	awaitBound(t, r, 1)
	leaveJournal(t, r, 1, strings.Repeat("x", 200<<10), "{t}a", "{t}b", "{t}c", "{t}d", "{t}e", "{t}f")
	sweeper := r[0].newPageSweeper()
	eventually(t, func() error {
		err := sweeper.sweep(t.Context())
		if b, _ := r[0].cache.Bound(1); b.Evicted == 0 || b.Used > b.Bytes {
			return errors.Join(err, fmt.Errorf("got %+v, want evictions down to the bound", b))
		}
		return nil
	})
}
