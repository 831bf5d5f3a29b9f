package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
)

// bulkKeys is how many keys the commands of a bulk scenario cycle through.
const bulkKeys = 40_000

var bulkValue = strings.Repeat("x", 100)

// bulkScenarios send commands that are few, but each a lot of work.
func bulkScenarios() []scenario {
	bulk := func(name string, counts, connections []int, load func(count int) heavyLoad) scenario {
		return scenario{
			name: "bulk/" + name, ring: threeServers, counts: counts, connections: connections,
			run: func(ctx context.Context, o *options, r *ring, d dimensions) (string, error) {
				return runBulk(ctx, o, r, load(d.count), d.connections)
			},
		}
	}
	keys, some, many := []int{2000, 5000, 10_000}, []int{50, 100, 200}, []int{100, 300, 500}
	return []scenario{
		bulk("mset", keys, some, func(keys int) heavyLoad {
			return heavyLoad{protocol: "redis", request: onManyKeys(keys, "mset")}
		}),
		bulk("mget", keys, some, func(keys int) heavyLoad {
			return withManyKeys(keys, "redis", onManyKeys(keys, "mget"))
		}),
		bulk("del", keys, some, func(keys int) heavyLoad {
			return heavyLoad{protocol: "redis", request: onManyKeys(keys, "mset", "del")}
		}),
		bulk("memcached-get", keys, some, func(keys int) heavyLoad {
			get := "get" + numbered(" "+bulkKey, keys) + "\r\n"
			return withManyKeys(keys, "memcached", stream{request: get, replies: 1, read: readMemcached, keys: numbersFor(keys)}.driver())
		}),
		bulk("scan", []int{5000, 10_000, 20_000}, many, func(count int) heavyLoad {
			return withManyKeys(5000, "redis", redisDriver(1, "scan", "0", "count", fmt.Sprint(count)))
		}),
		bulk("keys", keys, []int{10, 30, 100}, func(matches int) heavyLoad {
			return withManyKeys(matches, "redis", redisDriver(numbersFor(matches), "keys", "bulk"+keyNumber+":*"))
		}),
		bulk("sunionstore", []int{1000, 2000, 5000}, []int{100, 200, 300}, func(members int) heavyLoad {
			const sets = 8
			fill := "del a#; del b#; sadd a#" + numbered(" a%d", members) + "; sadd b#" + numbered(" b%d", members)
			return heavyLoad{
				protocol: "redis", request: redisDriver(sets, "sunionstore", "union"+keyNumber, "a"+keyNumber, "b"+keyNumber),
				setup: redisStream(split(strings.ReplaceAll(fill, "#", keyNumber), nil), sets).driver(), setups: sets,
			}
		}),
		bulk("publish", []int{100, 300, 1000}, many, func(depth int) heavyLoad {
			return heavyLoad{protocol: "redis", request: redisDriver(1, "publish", "bulk", bulkValue), depth: depth, companion: subscriber}
		}),
		bulk("script-load", []int{500, 2000, 5000}, many, func(lines int) heavyLoad {
			script := "local a, b = 1, '" + keyNumber + "'\n" + strings.Repeat("if a < #b then a = a + a end\n", lines)
			return heavyLoad{protocol: "redis", request: redisDriver(neverRepeated, "script", "load", script)}
		}),
		bulk("slow-script", []int{100_000, 300_000, 1_000_000}, many, func(turns int) heavyLoad {
			script := fmt.Sprintf("local sum = 0 for i = 1, %d do sum = sum + i end return redis.call('set', KEYS[1], sum)", turns)
			return heavyLoad{protocol: "redis", request: redisDriver(bulkKeys, "eval", script, "1", "sum"+keyNumber)}
		}),
	}
}

// bulkKey is the format of a command's keys. They have no hash tag, so a command involves every server.
const bulkKey = "bulk" + keyNumber + ":%d"

// numbered repeats a format for the numbers below n.
func numbered(format string, n int) string {
	var text strings.Builder
	for i := range n {
		fmt.Fprintf(&text, format, i)
	}
	return text.String()
}

// numbersFor returns how many commands with so many keys cover bulkKeys.
func numbersFor(keys int) int { return max(1, bulkKeys/keys) }

// onManyKeys applies Redis commands to the same keys.
func onManyKeys(keys int, names ...string) driver {
	var text string
	for _, name := range names {
		format := " " + bulkKey
		if name == "mset" {
			format += " " + bulkValue
		}
		text += name + numbered(format, keys) + ";"
	}
	return redisStream(split(text, nil), numbersFor(keys)).driver()
}

// withManyKeys returns a load whose keys exist.
func withManyKeys(keys int, protocol string, request driver) heavyLoad {
	return heavyLoad{protocol: protocol, request: request, setup: onManyKeys(keys, "mset"), setups: numbersFor(keys)}
}

// subscriber receives the published messages, which the servers would otherwise not have to relay.
func subscriber(ctx context.Context, _ *client, addr string) error {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	if _, err := io.WriteString(conn, "subscribe bulk\r\n"); err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, conn)
	return err
}

func runBulk(ctx context.Context, o *options, r *ring, l heavyLoad, connections int) (string, error) {
	if err := l.createKeys(ctx, r); err != nil {
		return "", err
	}
	addrs := r.addrs(draw{protocol: l.protocol})
	// A request that the servers reject as invalid would be no load.
	probe := newCrowd(ctx, l.request, addrs, 1)
	err := probe.must(ctx, 1)
	probe.close()
	if err != nil {
		return "", fmt.Errorf("on the idle ring: %w", err)
	}
	res, err := l.runBesideLight(ctx, r, func(ctx context.Context) (tally, error) {
		heavy := newCrowd(ctx, l.request, addrs, connections)
		heavy.loop(max(1, l.depth))
		sleep(ctx, o.duration)
		heavy.loop(0)
		err := heavy.drain(ctx)
		return heavy.close(), err
	})
	if err != nil {
		return res.String(), err
	}
	return res.String(), res.judgeBulk(o.memoryMiB)
}

// judgeBulk returns the floors that the result of a bulk scenario misses.
func (res besideResult) judgeBulk(memoryMiB int) error {
	return errors.Join(
		res.judgeLight(),
		require(res.takeovers == 0, "%d takeovers", res.takeovers),
		require(res.memoryMiB <= memoryMiB, "a server took %d MiB of %d", res.memoryMiB, memoryMiB),
		require(res.heavy.counts[succeeded] > 0, "no heavy request has succeeded"),
	)
}
