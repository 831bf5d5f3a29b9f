package main

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/chordkv/chord/tools/doors/servers"
)

var (
	rounds  = flag.Int("rounds", 5, "number of measurements for each row")
	seconds = flag.Duration("duration", 2*time.Second, "duration of each measurement")
	clients = flag.Int("clients", 64, "number of client connections")
)

func main() {
	flag.Parse()
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run() error {
	dir, err := os.MkdirTemp("", "compare-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	b, err := servers.Build(dir)
	if err != nil {
		return err
	}
	ring, err := b.Ring(dir, 3)
	if err != nil {
		return err
	}
	for _, c := range ring {
		defer c.Kill()
	}
	cluster, masters, err := servers.RedisCluster(dir)
	if err != nil {
		return err
	}
	for _, p := range cluster {
		defer p.Kill()
	}
	slots, err := slots(masters[0])
	if err != nil {
		return err
	}
	chordd, err := connect(ring[0].Resp, slots, *clients, "")
	if err != nil {
		return fmt.Errorf("chordd: %w", err)
	}
	redis, err := connect(masters[0], slots, *clients, "WAIT 1 1000\r\n")
	if err != nil {
		return fmt.Errorf("the cluster: %w", err)
	}
	return table(chordd, redis)
}

// table measures the two systems alternately. For each load, it prints the median throughputs, their ratio, and the
// range of the ratio over the rounds.
func table(chordd, redis *system) error {
	fmt.Printf("%-14s %12s %12s %8s   %s\n", "", "chordd [/s]", "Redis [/s]", "ratio", "range")
	for _, l := range []load{{"SET", 1}, {"GET", 1}, {"SET", 16}, {"GET", 16}} {
		var ours, theirs, ratios []float64
		for range *rounds {
			a, err := chordd.measure(l, *seconds)
			if err != nil {
				return fmt.Errorf("chordd: %w", err)
			}
			b, err := redis.measure(l, *seconds)
			if err != nil {
				return fmt.Errorf("the cluster: %w", err)
			}
			ours, theirs, ratios = append(ours, a), append(theirs, b), append(ratios, a/b)
		}
		fmt.Printf("%-14s %12.0f %12.0f %8.2f   %.2f to %.2f\n", l, median(ours), median(theirs), median(ratios), slices.Min(ratios), slices.Max(ratios))
	}
	return nil
}

func median(of []float64) float64 {
	slices.Sort(of)
	return of[len(of)/2]
}
