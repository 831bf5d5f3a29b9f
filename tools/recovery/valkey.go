package main

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// fullSync loads a Valkey primary, and measures the seconds from the start of an empty replica until it has all keys.
// It also returns the program's name and version.
func (b *bench) fullSync(ctx context.Context) (seconds float64, version string, err error) {
	const primary, replica = 0, 1
	ctx, c, err := newCluster(ctx, b.options, b.data, "valkey")
	if err != nil {
		return 0, "", err
	}
	defer c.close()
	var reply string
	startUntil := func(server int, wanted []string, args ...string) error {
		if err := os.Mkdir(c.dataDir(server), 0o700); err != nil {
			return err
		}
		// By default, a primary waits 5 s for more replicas, which would flatter Chord.
		args = append(args, "--repl-diskless-sync-delay", "0", "--save", "", "--dir", c.dataDir(server),
			"--bind", "127.0.0.1", "--port", strconv.Itoa(c.port(server, redisPort)))
		if err := c.run(server, b.valkey, args...); err != nil {
			return err
		}
		return b.await(ctx, b.valkey, func(ctx context.Context) (err error) {
			reply, err = info(ctx, c.addr(server, redisPort))
			for _, text := range wanted {
				if err == nil && !strings.Contains(reply, text) {
					err = fmt.Errorf("INFO lacks %q", text)
				}
			}
			return err
		})
	}
	if err := startUntil(primary, nil); err != nil {
		return 0, "", err
	}
	// Valkey reports its own version after that of the Redis that it is compatible with.
	for _, match := range regexp.MustCompile(`(redis|valkey)_version:(\S+)`).FindAllStringSubmatch(reply, -1) {
		version = match[1] + " " + match[2]
	}
	c.clients.use(c.addr(primary, redisPort))
	if err := c.clients.load(ctx); err != nil {
		return 0, "", err
	}
	c.clients.steady(ctx, lightRate)
	began := time.Now()
	synced := []string{"master_link_status:up", fmt.Sprintf("db0:keys=%d,", b.data.keys)}
	err = startUntil(replica, synced, "--replicaof", "127.0.0.1", strconv.Itoa(c.port(primary, redisPort)))
	return time.Since(began).Seconds(), version, err
}
