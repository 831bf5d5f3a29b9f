package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"sync"
	"time"
)

// lightCommand is the argument with which this program starts itself as the light clients. In one process, they would
// wait behind the heavy clients' goroutines, and the servers would be blamed for that.
const lightCommand = "light-clients"

var lightData = newDataset("light", 1)

// memcachedWriter is a light client that only writes, because the floor of the scenarios counts writes.
const memcachedWriter = "memcached-writer"

// lightDrivers write and then read a small key that no heavy client uses.
var lightDrivers = map[string]driver{
	"redis":     redisStream(split("set KEY 1; get KEY", map[string]string{"KEY": lightData.prefix + keyNumber}), lightData.keys).driver(),
	"memcached": memcachedDriver(memcachedSet+";get KEY", lightData),
	"go":        callDriver(dialGo, lightData, setAndGet(goCases)),
	"grpc":      callDriver(dialGRPC, lightData, setAndGet(grpcCases)),

	memcachedWriter: memcachedDriver(memcachedSet, newDataset("writer", 1)),
}

func setAndGet[C io.Closer](cases map[string]call[C]) call[C] {
	return func(ctx context.Context, c C, key string, value []byte) error {
		if err := cases["set"](ctx, c, key, value); err != nil {
			return err
		}
		return cases["get"](ctx, c, key, value)
	}
}

// A lightReport is the output of the light clients' process.
type lightReport struct {
	Counts  [kinds]int
	Samples [kinds]string
	P99     time.Duration
}

func (r lightReport) tally() tally { return tally{r.Counts, r.Samples} }

func (r lightReport) String() string {
	return fmt.Sprintf("p99 %.3f s, %v", r.P99.Seconds(), r.tally())
}

// startLight starts a light client for each address. The caller must call stop.
func startLight(ctx context.Context, protocol string, addrs []string) (stop func() (lightReport, error), err error) {
	cmd := exec.CommandContext(ctx, "/proc/self/exe", append([]string{lightCommand, protocol}, addrs...)...)
	var output bytes.Buffer
	cmd.Stdout, cmd.Stderr = &output, os.Stderr
	input, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	stop = func() (report lightReport, err error) {
		input.Close()
		if err := cmd.Wait(); err != nil {
			return report, fmt.Errorf("light clients: %w", err)
		}
		err = json.Unmarshal(output.Bytes(), &report)
		return report, err
	}
	return stop, cmd.Start()
}

// runLight runs the light clients until the standard input ends, and prints their report.
func runLight(args []string) error {
	if len(args) < 2 || lightDrivers[args[0]] == nil {
		return errors.New("the light clients need a protocol and addresses")
	}
	drive, addrs, done := lightDrivers[args[0]], args[1:], make(chan struct{})
	tallies, latencies := make([]tally, len(addrs)), make([][]time.Duration, len(addrs))
	var clients sync.WaitGroup
	for i, addr := range addrs {
		clients.Go(func() { tallies[i], latencies[i] = lightClient(context.Background(), done, drive, addr) })
	}
	_, err := io.Copy(io.Discard, os.Stdin)
	close(done)
	clients.Wait()
	var sum tally
	for _, t := range tallies {
		sum.merge(t)
	}
	all := slices.Concat(latencies...)
	slices.Sort(all)
	return errors.Join(err, json.NewEncoder(os.Stdout).Encode(lightReport{sum.counts, sum.samples, all[len(all)*99/100]}))
}

// lightClient sends one request at a time, and at least one, until done is closed. A reply that takes longer than a
// typical client would wait counts as an error, because a starved client might otherwise see none.
func lightClient(ctx context.Context, done <-chan struct{}, drive driver, addr string) (t tally, latencies []time.Duration) {
	const readTimeout = 5 * time.Second
	cr := newCrowd(ctx, drive, []string{addr}, 1)
	for {
		began := time.Now()
		cr.offer(1)
		err := cr.drain(ctx)
		took := time.Since(began)
		latencies = append(latencies, took)
		if err != nil || took > readTimeout {
			t.add(outcome{other, fmt.Sprintf("waited %.1f s for a reply", took.Seconds())}, 1)
		}
		select {
		case <-done:
			t.merge(cr.close())
			return t, latencies
		case <-time.After(100 * time.Millisecond):
		}
	}
}
