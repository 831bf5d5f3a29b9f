package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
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
	reply, err := c.startValkey(ctx, primary, nil)
	if err != nil {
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
	_, err = c.startValkey(ctx, replica, synced, "--replicaof", "127.0.0.1", strconv.Itoa(c.port(primary, redisPort)))
	return time.Since(began).Seconds(), version, err
}

// rdbTimes loads a Valkey, and measures the seconds that "valkey-cli --rdb" needs, and then those from the start of a
// new server until it has loaded that file.
func (b *bench) rdbTimes(ctx context.Context) (save, load float64, err error) {
	ctx, c, err := newCluster(ctx, b.options, b.data, "valkey")
	if err != nil {
		return 0, 0, err
	}
	defer c.close()
	if _, err := c.startValkey(ctx, 0, nil); err != nil {
		return 0, 0, err
	}
	c.clients.use(c.addr(0, redisPort))
	if err := c.clients.load(ctx); err != nil {
		return 0, 0, err
	}
	loadCtx, stopClients := context.WithCancel(ctx)
	c.clients.steady(loadCtx, lightRate)
	used, err := b.command(ctx, b.valkeyCLI(), "-h", "127.0.0.1", "-p", strconv.Itoa(c.port(0, redisPort)), "--rdb", filepath.Join(c.dataDir(0), "copy.rdb"))
	stopClients()
	if err != nil {
		return 0, 0, err
	}
	c.killAll()
	began := time.Now()
	_, err = c.startValkey(ctx, 0, []string{"\nloading:0", fmt.Sprintf("db0:keys=%d,", b.data.keys)}, "--dbfilename", "copy.rdb")
	return used.seconds, time.Since(began).Seconds(), err
}

// pipeTime measures the seconds that "valkey-cli --pipe" needs for a file of commands, until a replica has them too. The
// primary and its two replicas sync every write.
func (b *bench) pipeTime(ctx context.Context, file string) (float64, error) {
	ctx, c, err := newCluster(ctx, b.options, b.data, "valkey")
	if err != nil {
		return 0, err
	}
	defer c.close()
	port := strconv.Itoa(c.port(0, redisPort))
	for server := range replicas {
		args, wanted := []string{"--appendonly", "yes", "--appendfsync", "always"}, []string{"aof_enabled:1"}
		if server > 0 {
			args, wanted = append(args, "--replicaof", "127.0.0.1", port), append(wanted, "master_link_status:up")
		}
		if _, err := c.startValkey(ctx, server, wanted, args...); err != nil {
			return 0, err
		}
	}
	used, err := b.command(ctx, "sh", "-c", `{ cat "$1"; printf 'WAIT 1 0\r\n'; } | "$0" -h 127.0.0.1 -p "$2" --pipe`, b.valkeyCLI(), file, port)
	return used.seconds, err
}

// startValkey starts a server, and returns its reply to INFO once that has the wanted texts.
func (c *cluster) startValkey(ctx context.Context, server int, wanted []string, args ...string) (reply string, err error) {
	if err := os.MkdirAll(c.dataDir(server), 0o700); err != nil {
		return "", err
	}
	// By default, a primary waits 5 s for more replicas, which would flatter Chord.
	args = append(args, "--repl-diskless-sync-delay", "0", "--save", "", "--dir", c.dataDir(server),
		"--bind", "127.0.0.1", "--port", strconv.Itoa(c.port(server, redisPort)))
	if err := c.run(server, c.options.valkey, args...); err != nil {
		return "", err
	}
	err = c.options.await(ctx, c.options.valkey, func(ctx context.Context) (err error) {
		reply, err = info(ctx, c.addr(server, redisPort))
		for _, text := range wanted {
			if err == nil && !strings.Contains(reply, text) {
				err = fmt.Errorf("INFO lacks %q", text)
			}
		}
		return err
	})
	return reply, err
}
