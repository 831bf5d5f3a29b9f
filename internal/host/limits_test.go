package host

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/dataformat"
	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

func TestLimitsFollowMemoryAndFlags(t *testing.T) {
	cfg := DefaultConfig()
	for mib, want := range map[int64]int{32: 1, 256: 2, 512: 4, 1023: 8, 1024: 16, 0: 16} {
		if l := cfg.limits(newBudget(mib<<20, 0)); l.Affordable != want<<20 || l.Format8 != (dataformat.Sizes{Key: 1024, Value: 1 << 20}) {
			t.Errorf("%d MiB: got %+v, want values of %d MiB", mib, l, want)
		}
	}
	err := cfg.limits(newBudget(256<<20, 0)).CheckWrite(dataformat.Upgraded, 1, 2<<20+1)
	if !errors.Is(err, node.ErrInvalid) || !strings.Contains(err.Error(), "too little memory") {
		t.Errorf("a small server: got %v", err)
	}
	cfg.FixedKeyLimit, cfg.FixedValueLimit = true, true
	if err := cfg.limits(newBudget(256<<20, 0)).CheckWrite(0, 4096, 16<<20); err != nil {
		t.Errorf("explicit flags: got %v", err)
	}
}

// A command on keys of several owners changes none of them if one key is too long.
func TestLongKeyRefusesWholeCommand(t *testing.T) {
	for format, limit := range map[uint32]int{8: 1024, 9: 4096} {
		memnet.Bubble(t, func(t *testing.T) {
			r, c := startRedisRing(t, 2, 1)
			switchTo(t, r, 0, format)
			refusal := fmt.Sprintf("-ERR the key has %d bytes, but the limit is %d", limit+1, limit)
			long := strings.Repeat("k", limit+1)
			c.must("MSET", "old", "v", long[1:], "v")
			c.want(refusal, "MSET", "new", "v", long, "v")
			c.want(refusal, "DEL", "old", long)
			c.want(":0", "EXISTS", "new")
			c.want(":1", "EXISTS", "old")
		})
	}
}

// switchTo asks a server for a data format, and returns its report once all servers rest.
func switchTo(t *testing.T, r Ring, at int, format uint32) *chordv1.DataFormatResponse {
	t.Helper()
	ask := func(format uint32) *chordv1.DataFormatResponse {
		request := &chordv1.DataFormatRequest{Format: format, Newest: dataformat.Current}
		state, err := chordv1.NewFormatServiceClient(dial(t, r[at].Addr())).DataFormat(t.Context(), request)
		if err != nil {
			t.Fatal(err)
		}
		return state
	}
	ask(format)
	eventually(t, func() error {
		for _, p := range r {
			if step := p.upgrade.Step(); !step.Stable() {
				return fmt.Errorf("%s is %v", p.Addr(), step.Stage())
			}
		}
		return nil
	})
	return ask(0)
}

// startRedisRing returns a ring, and a client of its first server.
func startRedisRing(t *testing.T, servers, replicas int) (Ring, *redisClient) {
	cfgs := make([]Config, servers)
	for i := range cfgs {
		cfgs[i] = inMemory()
		cfgs[i].Resp, cfgs[i].Replicas = "127.0.0.1:0", replicas
	}
	r := runRing(t, cfgs, Options{})
	return r, newRedisClient(t, visit(t, r[0].Doors()[0]))
}

// Each key has one replica, so the refusal must also reach a server that does not store it.
func TestWayBackNamesLargeKeys(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		r, c := startRedisRing(t, 2, 1)
		large, long := strings.Repeat("v", 1<<20+1), strings.Repeat("k", 4096)
		c.must("SELECT", 16)
		c.want("the limit is 4096", "MSET", "a", "v", long+"k", "v")
		c.must("HSET", "hash", "small", "v")
		writes := [][]any{{"SET", "string", large}, {"SET", long, "v"}, {"HSET", "hash", "field", large}}
		for _, write := range writes {
			c.must(write...)
		}
		for at := range r {
			state := switchTo(t, r, at, 8)
			for _, name := range []string{`"string" in database 16`, `kkk"... in database 16`, `"hash" in database 16`} {
				if state.GetFormat() != 9 || !strings.Contains(state.GetRefusal(), name) {
					t.Fatalf("got %v, want a refusal that names %s", state, name)
				}
			}
		}
		c.want(":2", "DEL", "string", long)
		c.want(":1", "HDEL", "hash", "field")
		if state := switchTo(t, r, 0, 8); state.GetFormat() != 8 {
			t.Fatalf("without large keys: got %v", state)
		}
		c.must("SET", "grows", large[1:])
		for _, write := range append(writes, []any{"APPEND", "grows", "v"}, []any{"PUBLISH", "channel", large}) {
			c.want("until the ring uses data format 9", write...)
		}
		other := newRedisClient(t, visit(t, r[1].Doors()[0])) // one of the servers must relay the owner's reason
		other.must("SELECT", 16)
		other.want("until the ring uses data format 9", "APPEND", "grows", "v")
		early := client(t, r[1].Addr())
		if _, err := early.Put(t.Context(), []byte(long), []byte(large), node.LevelQuorum); !errors.Is(err, node.ErrInvalid) {
			t.Errorf("in format 8: got %v", err)
		}
		switchTo(t, r, 1, 9)
		if _, err := early.Put(t.Context(), []byte(long), []byte(large), node.LevelQuorum); err != nil {
			t.Errorf("a client from before the switch: got %v", err)
		}
	})
}

// The refusal names a collection's current key, and ends when the large element has been replaced or removed.
func TestWayBackAfterCollectionShrinks(t *testing.T) {
	large := strings.Repeat("v", 1<<20+1)
	for _, tc := range []struct{ add, shrink []any }{
		{[]any{"HSET", "{t}old", "field", large}, []any{"HSET", "{t}new", "field", "small"}},
		{[]any{"HSET", "{t}old", "field", large}, []any{"HDEL", "{t}new", "field"}},
		{[]any{"RPUSH", "{t}old", large}, []any{"LSET", "{t}new", -1, "small"}},
		{[]any{"RPUSH", "{t}old", large}, []any{"LTRIM", "{t}new", 0, -2}},
	} {
		t.Run(tc.shrink[0].(string), func(t *testing.T) {
			memnet.Bubble(t, func(t *testing.T) {
				r, c := startRedisRing(t, 1, 1)
				fill := slices.Clone(tc.add[:2]) // enough for the collection to stay in pages
				for i := range 200 {
					fill = append(fill, fmt.Sprintf("%500d", i))
				}
				c.must(fill...)
				c.must(tc.add...)
				c.must("RENAME", "{t}old", "{t}new")
				if state := switchTo(t, r, 0, 8); !strings.Contains(state.GetRefusal(), `including "{t}new")`) {
					t.Errorf("got %v, want a refusal that names only the new key", state)
				}
				c.must(tc.shrink...)
				if state := switchTo(t, r, 0, 8); state.GetFormat() != 8 {
					t.Errorf("without the large element: got %v", state)
				}
			})
		})
	}
}

// The retry of a large write gets the result of its first attempt, although the ring has begun to switch back.
func TestWayBackKeepsWriteInFlight(t *testing.T) {
	testWayBackKeepsWriteInFlight(t, node.OpPut)
	testWayBackKeepsWriteInFlight(t, node.OpAppend)
}

func testWayBackKeepsWriteInFlight(t *testing.T, kind node.Kind) {
	memnet.Bubble(t, func(t *testing.T) {
		r, _ := startRedisRing(t, 1, 1)
		p := r[0]
		put(t, p.Addr(), "key", "small")
		op := node.Op{Kind: kind, Key: []byte("key"), Value: make([]byte, 1<<20+1), Request: node.RequestID{1}}
		first, err := p.localClient.Do(t.Context(), op)
		if err := errors.Join(err, p.upgrade.Request(8)); err != nil {
			t.Fatal(err)
		}
		retry := op
		retry.Again(time.Millisecond)
		if again, err := p.localClient.Do(t.Context(), retry); err != nil || again.Version != first.Version {
			t.Errorf("the retry: got %v and %v, want %v", again.Version, err, first.Version)
		}
		op.Request, op.Value = node.RequestID{2}, append(op.Value, 0)
		if _, err := p.localClient.Do(t.Context(), op); !errors.Is(err, node.ErrInvalid) {
			t.Errorf("a new write: got %v", err)
		}
	})
}

// The largest key and value pass through each server's frontend, to the owner, to the replicas, and to a new server.
func TestLargestRecordTravels(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Bubble(t, func(t *testing.T) {
		r, c := startRedisRing(t, 3, 3)
		key, value := strings.Repeat("k", 4096), strings.Repeat("v", r[0].upgrade.Limits().Affordable)
		element := value[128:]
		subscriber := newRedisClient(t, visit(t, r[1].Doors()[0]))
		subscriber.must("SUBSCRIBE", "channel")
		c.must("PUBLISH", "channel", value)
		subscriber.want(value) // an empty command has no reply
		for i, p := range r {
			c := newRedisClient(t, visit(t, p.Doors()[0]))
			c.must("SELECT", []int{0, 16, 16}[i])
			c.want("+OK", "SET", key, value)
			c.want("+OK", "RESTORE", "copy", 0, c.do("DUMP", key), "REPLACE")
			c.want("+OK", "RENAME", "copy", "moved")
			c.want(value, "GET", "moved")
			c.want(value, "EVAL", "return redis.call('getdel', KEYS[1])", 1, "moved")
			c.want(":1", "RPUSH", "list", element)
			c.want(element, "BRPOP", "list", 1)
			c.want(key, "KEYS", "k*")
			wantValue(t, p.Addr(), key, value)
		}
		cfg := onDisk(t)
		cfg.Join = []string{r[0].Addr()}
		joined := mustStart(t, cfg)
		for _, p := range r {
			if err := p.leaveForOperator(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		wantValue(t, joined.addr, key, value)
		wantValue(t, joined.addr, keyspace.DatabasePrefix(16)+key, value)
	})
}

func TestLargestMulti(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Bubble(t, func(t *testing.T) {
		_, c := startRedisRing(t, 1, 1)
		c.must("SELECT", 16)
		value := strings.Repeat("v", 1<<20-len("SET"+"10")-3*32)
		for _, excess := range []bool{false, true} {
			c.must("MULTI")
			for i := range 40 {
				c.want("+QUEUED", "SET", 10+i, value)
			}
			if excess {
				c.want("size limit of 40 MiB", "PING")
			} else {
				c.want(strings.Repeat("+OK ", 39), "EXEC")
			}
		}
	})
}

// However high its COUNT is, a SCAN of the longest keys returns pages that fit in a reply.
func TestScanOfLongestKeys(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Bubble(t, func(t *testing.T) {
		_, c := startRedisRing(t, 1, 1)
		const keys = 5000
		for i := range keys {
			c.must("SET", fmt.Sprintf("%04096d", i), "v")
		}
		first := strings.Fields(c.do("SCAN", 0, "COUNT", 30_000))
		rest := strings.Fields(c.do("SCAN", first[0], "COUNT", 30_000))
		if first[0] == "0" || rest[0] != "0" || len(first)+len(rest) != keys+2 {
			t.Errorf("got pages of %d and %d keys", len(first)-1, len(rest)-1)
		}
	})
}
