package chord_test

import (
	"context"
	"fmt"
	"log"

	"github.com/chordkv/chord"
)

// startThree starts three servers in one program. In production, each would run on its own machine, with a Data
// directory and the other servers' addresses in Join.
func startThree(ctx context.Context) (rings []*chord.Ring, addrs []string) {
	for range 3 {
		ring, err := chord.Start(ctx, chord.Config{Listen: "127.0.0.1:0", Join: addrs})
		if err != nil {
			log.Fatal(err)
		}
		rings, addrs = append(rings, ring), append(addrs, ring.Addr())
	}
	return rings, addrs
}

// A ring of three servers keeps serving when one of them stops.
func Example_replicatedStore() {
	ctx := context.Background()
	rings, addrs := startThree(ctx)
	defer rings[0].Close()
	defer rings[1].Close()

	client, err := chord.Dial(addrs...)
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	if err := client.Put(ctx, "hello", []byte("world")); err != nil {
		log.Fatal(err)
	}
	if err := rings[2].Close(); err != nil {
		log.Fatal(err)
	}
	value, err := client.Get(ctx, "hello")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%s\n", value)
	// Output: world
}
