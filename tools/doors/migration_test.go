package doors_test

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"testing"
	"time"
)

// follow becomes a replica of a Redis, and discards the snapshot. The client then receives the server's writes.
func follow(t *testing.T, source endpoint) *rawClient {
	c := newRawClient(t, source, 2)
	c.write([]string{"SYNC"})
	must(t, c.conn.SetReadDeadline(time.Now().Add(time.Minute)))
	var head string
	_, err := fmt.Fscan(c.in, &head) // skips the empty lines that Redis sends while it saves
	must(t, err)
	var size int64
	_, err = fmt.Sscanf(head, "$%d", &size)
	must(t, err)
	_, err = io.CopyN(io.Discard, c.in, int64(len("\r\n"))+size)
	must(t, err)
	return c
}

// replicated returns the next command that a replica receives.
func (c *rawClient) replicated() (words []string) {
	var n int
	_, err := fmt.Fscanf(c.in, "*%d\n", &n)
	must(c.t, err)
	for range n {
		_, word, _ := strings.Cut(c.read(), "\r\n")
		words = append(words, strings.TrimSuffix(word, "\r\n"))
	}
	return words
}

// TestLiveMigration imitates RedisShake. It pipelines a RESTORE for each key, with Redis's encoding but the label of
// version 6, and then Redis's replication stream. Any error is fatal. The data must survive the failure of a server.
func TestLiveMigration(t *testing.T) {
	t.Run("one stream", func(t *testing.T) {
		testLiveMigration(t, func(commands [][]string) [][][]string { return [][][]string{commands} })
	})
	t.Run("one stream for each database", func(t *testing.T) { testLiveMigration(t, splitByDatabase) })
}

// splitByDatabase divides a stream as instances of RedisShake with different values of allow_db do.
func splitByDatabase(commands [][]string) (streams [][][]string) {
	for _, db := range snapshotDatabases {
		stream, allowed := [][]string{{"select", fmt.Sprint(db)}}, false
		for _, words := range commands {
			if strings.EqualFold(words[0], "select") {
				allowed = words[1] == fmt.Sprint(db)
			} else if allowed {
				stream = append(stream, words)
			}
		}
		streams = append(streams, stream)
	}
	return streams
}

func testLiveMigration(t *testing.T, split func(commands [][]string) (streams [][][]string)) {
	ctx, source, ring := t.Context(), redisServer(t), startRestartableRing(t)
	addEveryType(t, source)
	replica := follow(t, source)
	var commands [][]string
	for _, db := range snapshotDatabases {
		c := inDatabase(t, source, db)
		commands = append(commands, []string{"select", fmt.Sprint(db)})
		for _, key := range c.Keys(ctx, "*").Val() {
			payload, ttl := c.Dump(ctx, key).Val(), max(c.PTTL(ctx, key).Val().Milliseconds(), 0)
			commands = append(commands, []string{"restore", key, fmt.Sprint(ttl), sealPayload(payload[:len(payload)-10])})
		}
	}
	supported := slices.DeleteFunc(slices.Clone(snapshotCommands), func(c string) bool { return strings.HasPrefix(c, "move ") })
	runRandom(t, source, rand.New(rand.NewPCG(*firstSeed, 5)), 600, supported)
	must(t, inDatabase(t, source, 0).Publish(ctx, "end", "").Err())
	for name := ""; name != "publish"; {
		words := replica.replicated()
		name = strings.ToLower(words[0])
		if name != "multi" && name != "exec" {
			commands = append(commands, words)
		}
	}

	for _, stream := range split(commands) {
		target := newRawClient(t, endpoint{"tcp", ring[0].Single}, 2)
		for pipeline := range slices.Chunk(stream, 1024) {
			for i, reply := range target.pipeline(pipeline, nil) {
				if reply[0] == '-' {
					t.Fatalf("%.40q: %s", pipeline[i], reply)
				}
			}
		}
	}
	ring[0].Kill()
	waitOwnerNamed(t, ring[1:])
	sameContents(t, endpoint{"tcp", ring[1].Single}, source)
	restart(t, ring[0], ring)
	sameContents(t, endpoint{"tcp", ring[0].Single}, source)
}

// sameContents compares the values in snapshotDatabases, and which of them expire. Exact times depend on when a command
// has arrived.
func sameContents(t *testing.T, got, want endpoint) {
	t.Helper()
	for _, db := range snapshotDatabases {
		sameKeys(t, db, databaseContents(t, got, db), databaseContents(t, want, db))
	}
}

func databaseContents(t *testing.T, server endpoint, db int) map[string]any {
	c, all := inDatabase(t, server, db), make(map[string]any)
	defer c.Close()
	for _, key := range c.Keys(t.Context(), "*").Val() {
		all[key] = []any{contentsOf(t, c, key), c.TTL(t.Context(), key).Val() > 0}
	}
	return all
}

// Redis's own MIGRATE copies keys to Chord.
func TestMigrateFromRedis(t *testing.T) {
	source, target := redisServer(t), oneServer(t).Resp
	host, port, err := net.SplitHostPort(target)
	must(t, err)
	addEveryType(t, source)
	for _, db := range snapshotDatabases {
		c, args := inDatabase(t, source, db), []any{"migrate", host, port, "", db, time.Minute.Milliseconds(), "copy", "keys"}
		for _, key := range c.Keys(t.Context(), "*").Val() {
			args = append(args, key)
		}
		must(t, c.Do(t.Context(), args...).Err())
	}
	sameContents(t, endpoint{"tcp", target}, source)
}
