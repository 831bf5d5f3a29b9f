package doors_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/valkey-io/valkey-go"
	"github.com/valkey-io/valkey-go/valkeylock"

	"github.com/chordkv/chord/tools/doors/servers"
)

// TestValkeyLock runs valkey-go's lock package with the options of its README. The holder and the waiter run a script
// after each invalidation, so a needless invalidation makes them spin.
func TestValkeyLock(t *testing.T) {
	ring := startRestartableRing(t)
	for _, l := range []layout{singleShard, untagged} {
		t.Run(fmt.Sprint(l), func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			var lockers []valkeylock.Locker
			for _, server := range ring[:2] {
				locker, err := valkeylock.NewLocker(valkeylock.LockerOption{
					ClientOption: valkey.ClientOption{InitAddress: []string{l.endpoint(server).address}}, KeyMajority: 1, NoLoopTracking: true,
				})
				must(t, err)
				defer locker.Close()
				lockers = append(lockers, locker)
			}
			held, release, err := lockers[0].WithContext(ctx, "lock")
			must(t, err)
			next := make(chan context.Context, 1)
			go func() {
				held, _, _ := lockers[1].WithContext(ctx, "lock") // held is nil after an error
				next <- held
			}()

			const renewal = 2500 * time.Millisecond // the package's default
			time.Sleep(renewal / 2)
			subscriber := goRedis(t, l.endpoint(ring[2]))
			must(t, subscriber.ConfigSet(ctx, "notify-keyspace-events", "KA").Err())
			began, before := time.Now(), scriptCalls(t, ring)
			events := subscriber.Subscribe(ctx, "__keyspace@0__:valkeylock:0:lock")
			defer events.Close()
			writes := events.Channel()
			time.Sleep(4 * renewal)
			calls, written := scriptCalls(t, ring)-before, len(writes)
			renewals := int(time.Since(began)/renewal) + 1
			t.Logf("%d writes and %d scripts in the time of at most %d renewals", written, calls, renewals)
			// Each renewal wakes the waiter, as in Redis. If its attempt is slow, it runs a second script to undo it.
			if written == 0 || written > renewals || calls > 3*renewals {
				t.Error("want one write and at most three scripts for each renewal")
			}
			if held.Err() != nil || len(next) > 0 {
				t.Fatalf("the idle holder has lost its lock: %v", held.Err())
			}

			release()
			if held = <-next; held == nil {
				t.Fatal("the waiter did not get the lock")
			}
			must(t, subscriber.Del(ctx, "valkeylock:0:lock").Err())
			<-held.Done()
			must(t, ctx.Err())
		})
	}
}

// scriptCalls returns how often the servers have run EVALSHA.
func scriptCalls(t *testing.T, ring []*servers.Chordd) (total int) {
	for _, server := range ring {
		stats := newRawClient(t, endpoint{"tcp", server.Resp}, 2).do("INFO", "commandstats")
		if _, rest, found := strings.Cut(stats, "cmdstat_evalsha:calls="); found {
			var calls int
			_, err := fmt.Sscanf(rest, "%d,", &calls)
			must(t, err)
			total += calls
		}
	}
	return total
}
