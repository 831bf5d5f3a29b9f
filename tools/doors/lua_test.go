package doors_test

import (
	"flag"
	"fmt"
	"reflect"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/chordkv/chord/tools/doors/differ"
)

var luaPrograms = flag.Uint64("programs", 1000, "number of random Lua programs, with consecutive seeds starting at -first")

// TestSameLuaResultsAsRedis runs random programs on Chord and on a real Redis.
func TestSameLuaResultsAsRedis(t *testing.T) { sameLua(t, differ.LuaProgram, *luaPrograms) }

// TestSamePackingAsRedis does the same for the libraries cmsgpack and struct.
func TestSamePackingAsRedis(t *testing.T) { sameLua(t, differ.PackProgram, *luaPrograms/5) }

func sameLua(t *testing.T, generate func(seed uint64) string, programs uint64) {
	var clients []*redis.Client
	for _, e := range []endpoint{redisServer(t), {"tcp", sharedRing(t)[0].Resp}} {
		client := redis.NewClient(&redis.Options{Network: e.network, Addr: e.address, ReadTimeout: -1})
		defer client.Close()
		clients = append(clients, client)
	}
	differences := 0
	for seed := *firstSeed; seed < *firstSeed+programs; seed++ {
		program := generate(seed)
		want, err := clients[0].Eval(t.Context(), program, nil).Slice()
		if err != nil {
			t.Fatalf("seed %d: Redis: %v\n%s", seed, err, program)
		}
		got, err := clients[1].Eval(t.Context(), program, nil).Slice()
		if err != nil || !reflect.DeepEqual(got, want) {
			if differences++; differences <= 3 {
				i := 0
				for i < min(len(got), len(want)) && reflect.DeepEqual(got[i], want[i]) {
					i++
				}
				t.Errorf("seed %d: %v, from result %d on\ngot  %.500q\nwant %.500q\n%s", seed, err, i, fmt.Sprint(got[i:]), fmt.Sprint(want[i:]), program)
			}
		}
	}
	if differences > 0 {
		t.Errorf("%d of %d programs differ", differences, programs)
	}
}
