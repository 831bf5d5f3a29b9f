package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/chordkv/chord"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

// A validity says what the servers must do with the requests of a memory scenario.
type validity int

const (
	valid     validity = iota // serve them, or refuse some for load
	queued                    // the same, but some may time out
	slow                      // the same, but they may all time out
	oversized                 // refuse them all
	doubtful                  // either, because no documented limit says whether they fit
)

const (
	largeKeys = 4 // for the scenarios that read

	// A load that is refused at once still runs this long beside the light clients, whose floors need some requests.
	shortestMemoryLoad = time.Second
	// Uploads wait for memory without a timeout. Every default timeout has passed after this time.
	longestUpload = 6 * time.Second
)

// memoryScenarios send more at once than a server could hold. largest is the limit for values that docs/limits.md
// promises for so much memory. Unless a scenario names its count, that is the size of a value in bytes.
func memoryScenarios(limitMiB, largest int) (list []scenario) {
	add := func(name string, servers int, v validity, counts, connections []int, load func(dimensions) heavyLoad) {
		list = append(list, scenario{
			name: fmt.Sprintf("memory/%d/%s", limitMiB, name), ring: ringConfig{servers: servers, limitMiB: limitMiB},
			counts: counts, connections: connections,
			run: func(ctx context.Context, _ *options, r *ring, d dimensions) (string, error) {
				return runMemory(ctx, r, load(d), d.connections, v)
			},
		})
	}
	limit := limitMiB << 20
	// The values of so many connections together take all of a server's memory.
	filling := []int{limit / largest, limit / largest * 9 / 8}
	for _, protocol := range protocols {
		add("set/"+protocol, 3, valid, []int{largest}, filling, func(d dimensions) heavyLoad {
			return heavyLoad{protocol: protocol, request: largeDriver(protocol, "set", largeData(d.count, d.connections)), upload: true}
		})
		add("get/"+protocol, 3, valid, []int{largest}, filling, func(d dimensions) heavyLoad {
			data := largeData(d.count, largeKeys)
			return withLargeKeys(data, protocol, largeDriver(protocol, "get", data))
		})
		add("oversized/"+protocol, 3, oversized, []int{largest + 1, 24 << 20, 30 << 20}, []int{limitMiB / 20, limitMiB / 16}, func(d dimensions) heavyLoad {
			return heavyLoad{protocol: protocol, request: largeDriver(protocol, "set", largeData(d.count, d.connections))}
		})
	}
	add("watch/grpc", 3, valid, []int{largest}, filling, func(d dimensions) heavyLoad {
		data := largeData(d.count, largeKeys)
		return withLargeKeys(data, "grpc", callDriver(dialLargeGRPC, data, grpcWatch))
	})
	// Go clients connect to the owners, so only a lone server gets all their watches.
	add("watch/go", 1, valid, []int{largest}, filling, func(d dimensions) heavyLoad {
		data := largeData(d.count, largeKeys)
		return withLargeKeys(data, "go", callDriver(dialGo, data, goWatch))
	})
	// The owners hold the replaced values, so three servers would need three times the data.
	add("short-commands", 1, valid, []int{largest / 2, largest * 3 / 4}, []int{1, 4}, func(d dimensions) heavyLoad {
		// A command holds several copies of its value, so half a GiB of values can exhaust both limits.
		depth := max(1, (512<<20)/(2*d.count)/d.connections)
		keys := depth * d.connections
		words := map[string]string{"A": "expire" + keyNumber, "B": "append" + keyNumber, "VALUE": largeData(d.count, keys).value}
		return heavyLoad{
			protocol: "redis", request: redisStream(split("expire A 9999; append B x", words), keys).driver(), depth: depth,
			setup: redisStream(split("set A VALUE; set B VALUE", words), keys).driver(), setups: keys,
		}
	})
	// The count is the number of functions in a script. The Lua compiler allocates about 18 KB for each, so a cache that
	// kept those allocations would need twice the memory.
	add("many-scripts", 3, valid, []int{20, 60, 180}, []int{1, 4, 12}, func(d dimensions) heavyLoad {
		script := numbered("local function f%[1]d(x) return x + %[1]d end\n", d.count) + "return '" + keyNumber + "'"
		return heavyLoad{protocol: "redis", request: evalDriver(script), depth: max(1, 2*limit/18_000/d.count/d.connections)}
	})
	// With 18,000 functions, a script has almost the largest allowed source.
	add("large-scripts", 3, doubtful, []int{9000, 18_000}, []int{8, 16}, func(d dimensions) heavyLoad {
		script := "local t = {" + strings.Repeat("function()end,", d.count) + "} return '" + keyNumber + "'"
		return heavyLoad{protocol: "redis", request: evalDriver(script)}
	})
	return list
}

func largeData(size, keys int) dataset {
	data := newDataset("large", size)
	data.keys, data.padded = keys, true
	return data
}

// largeDriver sends the command get or set. All protocols name the keys alike, so Redis can create them for the others.
func largeDriver(protocol, command string, data dataset) driver {
	switch {
	case protocol == "grpc":
		return callDriver(dialLargeGRPC, data, grpcCases[command])
	case protocol == "go" && command == "set":
		return callDriver(dialGo, data, func(ctx context.Context, c *chord.Client, key string, value []byte) error {
			return c.Put(ctx, key, value, chord.ExpireIn(time.Hour)) // without a TTL, an oversized value would be chunked
		})
	case protocol == "go":
		return callDriver(dialGo, data, goCases[command])
	case protocol == "memcached":
		return memcachedDriver(memcachedCases[command], data)
	case command == "set":
		return redisDriver(data.keys, command, data.prefix+keyNumber, data.value)
	}
	return redisDriver(data.keys, command, data.prefix+keyNumber)
}

// withLargeKeys returns a load whose keys exist.
func withLargeKeys(data dataset, protocol string, request driver) heavyLoad {
	return heavyLoad{protocol: protocol, request: request, setup: largeDriver("redis", "set", data), setups: data.keys}
}

// evalDriver runs a new script each time.
func evalDriver(script string) driver {
	return redisDriver(neverRepeated, "eval", script, "1", "script"+keyNumber)
}

// dialLargeGRPC accepts large values. Its window is fixed, so a value that the client does not read stays at the server.
func dialLargeGRPC(addr string) (*grpc.ClientConn, error) {
	return grpc.NewClient("passthrough:///"+addr, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithStaticStreamWindowSize(256<<10), grpc.WithStaticConnWindowSize(256<<10),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(math.MaxInt32)))
}

// grpcWatch reads a watch's first value late, so that the server has to hold the values of all watches or to wait.
func grpcWatch(ctx context.Context, c *grpc.ClientConn, key string, _ []byte) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	watch, err := chordv1.NewKVServiceClient(c).Watch(ctx, &chordv1.WatchRequest{Key: []byte(key)})
	if err != nil {
		return err
	}
	sleep(ctx, time.Second)
	_, err = watch.Recv()
	return err
}

// goWatch reads a watch's first value.
func goWatch(ctx context.Context, c *chord.Client, key string, _ []byte) error {
	for _, err := range c.Watch(ctx, key) {
		return err
	}
	return errors.New("the watch has ended without a value")
}

// runMemory sends all requests to the first server, at once.
func runMemory(ctx context.Context, r *ring, l heavyLoad, connections int, v validity) (string, error) {
	if err := l.createKeys(ctx, r); err != nil {
		return "", errors.Join(r.running(), err)
	}
	addrs := r.addrs(draw{protocol: l.protocol})[:1]
	switch {
	case v == valid && l.protocol == "memcached": // its timeout is about as long as one large value takes
		v = slow
	case v == valid && l.protocol == "go": // a server cannot refuse a message that waits unread for memory
		v = queued
	}
	res, err := l.runBesideLight(ctx, r, func(ctx context.Context) (tally, error) {
		heavy := newCrowd(ctx, l.request, addrs, connections)
		for range connections {
			heavy.offer(max(1, l.depth))
		}
		if l.upload {
			wait, cancel := context.WithTimeout(ctx, longestUpload)
			defer cancel()
			_ = heavy.drain(wait) // the uploads that still wait are abandoned
			outcomes := heavy.close()
			sleep(ctx, shortestMemoryLoad)
			return outcomes, nil
		}
		sleep(ctx, shortestMemoryLoad)
		err := heavy.drain(ctx)
		return heavy.close(), err
	})
	measured := res.String()
	if err != nil {
		return measured, err
	}
	return measured, errors.Join(res.judgeLight(), v.judge(res.heavy))
}

// judge returns an error if the outcomes of requests do not suit their validity.
func (v validity) judge(t tally) error {
	switch v {
	case oversized:
		// A server may close the connection instead of reading the rest, and the client can then miss the error.
		return errors.Join(
			require(t.counts[succeeded]+t.counts[unknown] == 0, "%d oversized requests were not refused", t.counts[succeeded]+t.counts[unknown]),
			require(t.counts[other] > 0, "no oversized request was rejected as invalid"))
	case doubtful:
		return require(t.counts[unknown]+t.counts[disconnected] == 0, "%d requests were neither served nor refused", t.counts[unknown]+t.counts[disconnected])
	}
	// Redis closes the connection of a large command that it refuses as busy.
	unexpected := t.counts[other] + max(0, t.counts[disconnected]-t.counts[busy])
	if v == valid {
		unexpected += t.counts[unknown] + t.counts[timedOut]
	}
	return errors.Join(
		require(unexpected == 0, "%d errors that are not refusals", unexpected),
		require(t.counts[succeeded] > 0 || v == slow, "no heavy request has succeeded"))
}
