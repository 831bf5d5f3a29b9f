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

// This program embeds a server, which forms a ring by itself.
func Example() {
	ctx := context.Background()
	ring, err := chord.Start(ctx, chord.Config{Listen: "127.0.0.1:0"})
	if err != nil {
		log.Fatal(err)
	}
	defer ring.Close()
	if err := ring.Put(ctx, "hello", []byte("world")); err != nil {
		log.Fatal(err)
	}
	value, err := ring.Get(ctx, "hello")
	fmt.Printf("%s %v\n", value, err)
	// Output: world <nil>
}

// A client stores no data itself. Here it connects to an embedded server.
func ExampleDial() {
	ctx := context.Background()
	ring, err := chord.Start(ctx, chord.Config{Listen: "127.0.0.1:0"})
	if err != nil {
		log.Fatal(err)
	}
	defer ring.Close()

	client, err := chord.Dial(ring.Addr())
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	_, err = client.Get(ctx, "hello")
	fmt.Println(errors.Is(err, chord.ErrNotFound))
	// Output: true
}

// Each call counts exactly once, even if the client has to retry it.
func ExampleClient_Increment() {
	ctx := context.Background()
	ring, err := chord.Start(ctx, chord.Config{Listen: "127.0.0.1:0"})
	if err != nil {
		log.Fatal(err)
	}
	defer ring.Close()
	for range 3 {
		visits, err := ring.Increment(ctx, "visits", 1)
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(visits)
	}
	// Output:
	// 1
	// 2
	// 3
}

func ExampleClient_Watch() {
	ctx := context.Background()
	ring, err := chord.Start(ctx, chord.Config{Listen: "127.0.0.1:0"})
	if err != nil {
		log.Fatal(err)
	}
	defer ring.Close()
	if err := ring.Put(ctx, "level", []byte("low")); err != nil {
		log.Fatal(err)
	}
	for entry, err := range ring.Watch(ctx, "level") {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Printf("%s\n", entry.Value)
		if string(entry.Value) == "high" {
			break
		}
		if err := ring.Put(ctx, "level", []byte("high")); err != nil { // as another program would
			log.Fatal(err)
		}
	}
	// Output:
	// low
	// high
}

// Keys with the same hash tag, here "cart:7", change atomically.
func ExampleClient_Txn() {
	ctx := context.Background()
	ring, err := chord.Start(ctx, chord.Config{Listen: "127.0.0.1:0"})
	if err != nil {
		log.Fatal(err)
	}
	defer ring.Close()

	err = ring.Txn(ctx, chord.Add("{cart:7}owner", []byte("ann")), chord.Put("{cart:7}total", []byte("0")))
	fmt.Println("created:", err == nil)

	// The Add fails because its key exists, so the Put is not applied either.
	err = ring.Txn(ctx, chord.Add("{cart:7}owner", []byte("ben")), chord.Put("{cart:7}total", []byte("99")))
	fmt.Println("conflict:", errors.Is(err, chord.ErrConflict))

	total, err := ring.Get(ctx, "{cart:7}total")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("total: %s\n", total)
	// Output:
	// created: true
	// conflict: true
	// total: 0
}

// Each operation in a batch has its own result. Operations on the same key run in order.
func ExampleClient_Batch() {
	ctx := context.Background()
	ring, err := chord.Start(ctx, chord.Config{Listen: "127.0.0.1:0"})
	if err != nil {
		log.Fatal(err)
	}
	defer ring.Close()

	answers := ring.Batch(ctx,
		chord.Put("stock", []byte("10")),
		chord.Increment("stock", -3),
		chord.Get("price"),
	)
	fmt.Println("put:", answers[0].Err)
	fmt.Println("stock:", answers[1].Number)
	fmt.Println("no price:", errors.Is(answers[2].Err, chord.ErrNotFound))
	// Output:
	// put: <nil>
	// stock: 7
	// no price: true
}

// A scan yields keys in hash order, so sort them if the order matters.
func ExampleClient_Scan() {
	ctx := context.Background()
	ring, err := chord.Start(ctx, chord.Config{Listen: "127.0.0.1:0"})
	if err != nil {
		log.Fatal(err)
	}
	defer ring.Close()

	for key, value := range map[string]string{"user/1": "Ann", "user/2": "Ben", "order/1": "tea"} {
		if err := ring.Put(ctx, key, []byte(value)); err != nil {
			log.Fatal(err)
		}
	}
	for entry, err := range ring.Scan(ctx, "user/") {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Printf("%s = %s\n", entry.Key, entry.Value)
	}
	// Unordered output:
	// user/1 = Ann
	// user/2 = Ben
}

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
