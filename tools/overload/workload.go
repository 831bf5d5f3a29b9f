package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"time"
)

const (
	pipelineBytes = 4_000_000  // of values in a pipeline, unless -depth is set
	dataBytes     = 32_000_000 // of values that are loaded before a trial
	loadedKeys    = 5000       // at most
	// A request that needs no existing key spreads over this many times as many keys.
	unloadedSpread = 20
)

// A workload is the requests of a draw.
type workload struct {
	request driver
	setup   driver // creates the keys with one number; nil if the request needs none
	addrs   []string
	timeout time.Duration // the default of the protocol

	bystanders int // idle connections during a measurement of the peak
}

// A dataset describes the keys of a workload.
type dataset struct {
	prefix string
	keys   int
	value  string
	padded bool // Go and gRPC clients name the keys as the pipelined protocols do
}

func (data dataset) key(number int) string {
	if data.padded {
		return fmt.Sprintf("%s%0*d", data.prefix, len(keyNumber), number)
	}
	return data.prefix + strconv.Itoa(number)
}

func newDataset(prefix string, size int) dataset {
	r, value := rand.New(rand.NewPCG(1, 1)), make([]byte, size)
	for i := range value {
		value[i] = 'a' + byte(r.IntN(26))
	}
	return dataset{prefix: prefix, keys: min(loadedKeys, dataBytes/size), value: string(value)}
}

// ownKeys returns the number of private keys for each client. It lets the longest pipeline of measurePeak use different
// keys. A server merges the writes to one key within a run, so the peak would otherwise replicate only a fraction of its
// requests, whereas the short turns of a thousand connections replicate all of them.
func (data dataset) ownKeys() int {
	return min(peakDepth, pipelineBytes/len(data.value))
}

// prepare returns the workload of a draw, after creating its keys.
func prepare(ctx context.Context, r *ring, d draw, data dataset) (w workload, err error) {
	addrs := r.addrs(d)
	switch d.protocol {
	case "redis":
		w, err = redisWorkload(ctx, addrs[0], d, data)
	case "memcached":
		w = memcachedWorkload(d, data)
	case "go":
		w = callWorkload(dialGo, goCases, d, data)
	case "grpc":
		w = callWorkload(dialGRPC, grpcCases, d, data)
	}
	w.addrs = addrs
	if err != nil || w.setup == nil {
		return w, err
	}
	loader := newCrowd(ctx, w.setup, addrs, 1)
	defer loader.close()
	step := max(1, data.keys/25)
	for loaded := 0; loaded < data.keys; loaded += step {
		if err := loader.must(ctx, step); err != nil {
			return w, fmt.Errorf("create the keys: %w", err)
		}
	}
	return w, nil
}
