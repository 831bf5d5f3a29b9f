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
func TestSameLuaResultsAsRedis(t *testing.T) {
	var clients []*redis.Client
	for _, e := range []endpoint{redisServer(t), {"tcp", sharedRing(t)[0].Resp}} {
		client := redis.NewClient(&redis.Options{Network: e.network, Addr: e.address, ReadTimeout: -1})
		defer client.Close()
		clients = append(clients, client)
	}
	differences := 0
	for seed := *firstSeed; seed < *firstSeed+*luaPrograms; seed++ {
		program := differ.LuaProgram(seed)
		want, err := clients[0].Eval(t.Context(), program, nil).Slice()
		if err != nil {
			t.Fatalf("seed %d: Redis: %v\n%s", seed, err, program)
		}
		got, err := clients[1].Eval(t.Context(), program, nil).Slice()
		if err != nil || !reflect.DeepEqual(got, want) {
			if differences++; differences <= 3 {
				t.Errorf("seed %d: %v\ngot  %.2000s\nwant %.2000s\n%s", seed, err, fmt.Sprint(got), fmt.Sprint(want), program)
			}
		}
	}
	if differences > 0 {
		t.Errorf("%d of %d programs differ", differences, *luaPrograms)
	}
}
