package main

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"time"
)

// A workload defines the operations that clients repeat. An operation is a pipeline of one or more commands.
type workload struct {
	name     string
	readOnly bool     // a read-only operation fails if it finds no value
	data     *dataset // written before the first round; may be nil
	reset    command  // sent before each round; may be nil
	next     func(c *client) []command
	byName   bool // "all" does not select it
	routed   bool // each operation goes to the server that owns its key's slot
	// trial replaces the usual loop of clients, and has no warm-up. It is nil if next is set.
	trial func(s *system, clients int, duration time.Duration) (sample, error)
}

// A client is the state from which a workload generates the operations of one connection.
type client struct {
	*rand.Rand
	done    int    // number of earlier operations
	written string // the key of its last write, in setget
}

// A dataset is a list of idempotent pipelines that write the keys of a workload.
type dataset struct {
	pipelines int
	parallel  bool // false if all pipelines write the same key
	pipeline  func(i int) []command
}

const (
	players = 20_000

	limiterScript = `local n = redis.call('hincrby', KEYS[1], 'n', 1) redis.call('hset', KEYS[1], 'at', ARGV[1])
redis.call('pexpire', KEYS[1], 60000) return n`
	enqueueScript = `redis.call('hset', KEYS[1], 'msg', ARGV[2], 'state', 'pending')
return redis.call('lpush', KEYS[2], ARGV[1])`
	dequeueScript = `local id = redis.call('rpop', KEYS[1]) if not id then return 0 end
redis.call('zadd', KEYS[2], 1, id) redis.call('zrem', KEYS[2], id) return redis.call('del', ARGV[1] .. id)`
)

func stringKeys(keys int, value string) *dataset {
	batch := min(50, 1+(256<<10)/len(value))
	return &dataset{pipelines: (keys + batch - 1) / batch, parallel: true, pipeline: func(i int) (commands []command) {
		for k := batch * i; k < min(batch*(i+1), keys); k++ {
			commands = append(commands, command{"SET", "k" + strconv.Itoa(k), value})
		}
		return commands
	}}
}

var scores = &dataset{pipelines: players / 500, pipeline: func(i int) []command {
	add := command{"ZADD", "scores"}
	for p := range 500 {
		add = append(add, "0", "player"+strconv.Itoa(500*i+p))
	}
	return []command{add}
}}

// allWorkloads returns the workloads. Those that spread over many keys use the given number of keys.
func allWorkloads(keys, valueBytes int) []workload {
	value := strings.Repeat("v", valueBytes)
	plain := stringKeys(keys, value)
	set := func(c *client) command { return command{"SET", c.pick("k", keys), value} }
	get := func(c *client) command { return command{"GET", c.pick("k", keys)} }
	return []workload{
		{name: "set", data: plain, next: repeat(1, set)},
		{name: "get", data: plain, readOnly: true, next: repeat(1, get)},
		{name: "set16", data: plain, next: repeat(16, set)},
		{name: "get16", data: plain, readOnly: true, next: repeat(16, get)},
		{name: "mixed", data: plain, next: repeat(1, func(c *client) command {
			if c.IntN(4) == 0 {
				return set(c)
			}
			return get(c)
		})},
		{name: "counter", next: func(*client) []command { return []command{{"INCR", "counter"}} }},
		{name: "session", next: func(c *client) []command {
			key := c.pick("session:", keys)
			return []command{{"MULTI"}, {"HSET", key, "data", value}, {"EXPIRE", key, "1800"}, {"EXEC"}}
		}},
		{name: "queue", reset: command{"DEL", "queue"}, next: func(c *client) []command {
			if c.done%2 == 0 {
				return []command{{"LPUSH", "queue", value}}
			}
			return []command{{"BRPOP", "queue", "1"}}
		}},
		{name: "limiter", next: func(c *client) []command {
			return []command{{"EVAL", limiterScript, "1", "limit", strconv.Itoa(c.done)}}
		}},
		{name: "leaderboard", data: scores, next: func(c *client) []command {
			return []command{{"ZINCRBY", "scores", "1", c.pick("player", players)}}
		}},
		{name: "jobs", reset: command{"DEL", "{q}:pending"}, next: func(c *client) []command {
			if c.done%2 == 0 {
				id := fmt.Sprintf("%016x", c.Uint64())
				return []command{{"EVAL", enqueueScript, "2", "{q}:t:" + id, "{q}:pending", id, value}}
			}
			return []command{{"EVAL", dequeueScript, "2", "{q}:pending", "{q}:active", "{q}:t:"}}
		}},
		{name: "setget", byName: true, data: plain, next: func(c *client) []command {
			if c.done%2 == 1 {
				return []command{{"GET", c.written}}
			}
			c.written = c.pick("k", keys)
			return []command{{"SET", c.written, value}}
		}},
		{name: "routed", byName: true, routed: true, next: repeat(1, set)},
		{name: "set300", byName: true, next: repeat(300, set)},
		{name: "hset1000", byName: true, next: repeat(1000, func(c *client) command {
			return command{"HSET", c.pick("h", keys), "f", "v"}
		})},
		{name: "load", byName: true, trial: func(s *system, _ int, _ time.Duration) (sample, error) { return s.load(plain, keys) }},
		{name: "keys", byName: true, trial: listing(listWithKeys, keys)},
		{name: "scan", byName: true, trial: listing(listWithScan, keys)},
		{name: "fanout", byName: true, trial: (*system).fanOut},
		{name: "crowd", byName: true, trial: (*system).crowd},
	}
}

// pick returns one of n names with the prefix, at random.
func (c *client) pick(prefix string, n int) string { return prefix + strconv.Itoa(c.IntN(n)) }

// repeat returns a generator of pipelines with n commands.
func repeat(n int, next func(*client) command) func(*client) []command {
	return func(c *client) []command {
		commands := make([]command, n)
		for i := range commands {
			commands[i] = next(c)
		}
		return commands
	}
}
