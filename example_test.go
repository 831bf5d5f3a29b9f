package chord_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/chordkv/chord"
)

// A program that is a member of a ring, here of one that is only itself.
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

// A program that stores nothing itself.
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

// A lock that only one program has, and that is free again if that program dies.
func ExampleClient_Add_lock() {
	ctx := context.Background()
	ring, err := chord.Start(ctx, chord.Config{Listen: "127.0.0.1:0"})
	if err != nil {
		log.Fatal(err)
	}
	defer ring.Close()

	var mine chord.Version // grows with every owner: what the lock protects can refuse an older one
	err = ring.Add(ctx, "lock", []byte("me"), chord.ExpireIn(10*time.Second), chord.ReadVersion(&mine))
	fmt.Println("locked:", err == nil)
	err = ring.Add(ctx, "lock", []byte("somebody else"), chord.ExpireIn(10*time.Second))
	fmt.Println("taken:", errors.Is(err, chord.ErrConflict))
	err = ring.Delete(ctx, "lock", chord.IfVersion(mine)) // unless it has expired and another has it
	fmt.Println("unlocked:", err == nil)
	// Output:
	// locked: true
	// taken: true
	// unlocked: true
}

// A counter that counts each call once, however often the network makes it repeat itself.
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
