package chord_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/chordkv/chord"
)

// Only the current leader can write the schedule. A former leader's token is refused.
func ExampleClient_Lead() {
	ctx := context.Background()
	ring, err := chord.Start(ctx, chord.Config{Listen: "127.0.0.1:0"})
	if err != nil {
		log.Fatal(err)
	}
	defer ring.Close()

	const election = "{jobs}leader"
	schedule := func(ctx context.Context, fence chord.Version) error {
		return ring.Txn(ctx, chord.Fenced(election, fence), chord.Put("{jobs}schedule", []byte("hourly")))
	}
	var former chord.Version
	err = ring.Lead(ctx, election, func(ctx context.Context, fence chord.Version) error {
		former = fence
		return schedule(ctx, fence)
	})
	fmt.Println("as the leader:", err)
	fmt.Println("refused afterwards:", errors.Is(schedule(ctx, former), chord.ErrConflict))
	// Output:
	// as the leader: <nil>
	// refused afterwards: true
}

func ExampleClient_Lock() {
	ctx := context.Background()
	ring, err := chord.Start(ctx, chord.Config{Listen: "127.0.0.1:0"})
	if err != nil {
		log.Fatal(err)
	}
	defer ring.Close()

	first, err := ring.Lock(ctx, "migration")
	if err != nil {
		log.Fatal(err)
	}
	brief, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
	defer cancel()
	_, err = ring.Lock(brief, "migration")
	fmt.Println("the second caller timed out:", errors.Is(err, context.DeadlineExceeded))
	if err := first.Unlock(); err != nil {
		log.Fatal(err)
	}

	second, err := ring.Lock(ctx, "migration")
	if err != nil {
		log.Fatal(err)
	}
	defer second.Unlock()
	fmt.Println("its token is newer:", second.Fence().Newer(first.Fence()))
	// Output:
	// the second caller timed out: true
	// its token is newer: true
}

// The server has no Redis port. go-redis reaches it through the client.
func ExampleClient_DialRedis() {
	ctx := context.Background()
	ring, err := chord.Start(ctx, chord.Config{Listen: "127.0.0.1:0"})
	if err != nil {
		log.Fatal(err)
	}
	defer ring.Close()

	rdb := redis.NewClient(&redis.Options{Dialer: ring.DialRedis, MaxRetries: -1, ReadTimeout: 6 * time.Second})
	defer rdb.Close()
	if err := rdb.ZAdd(ctx, "scores", redis.Z{Score: 7, Member: "red"}, redis.Z{Score: 9, Member: "blue"}).Err(); err != nil {
		log.Fatal(err)
	}
	fmt.Println(rdb.ZRangeArgs(ctx, redis.ZRangeArgs{Key: "scores", Start: 0, Stop: -1, Rev: true}).Result())
	// Output: [blue red] <nil>
}
