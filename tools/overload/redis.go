package main

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/chordkv/chord/internal/testutil/commandcases"
)

// omitted lists the cases that close the connection, need RESP3, or always fail on a server with default settings.
var omitted = []string{"quit", "client caching yes", "auth x", "bgsave", "save", "script kill", "flushdb", "flushall"}

// returnSHA is the digest of the script "return".
const returnSHA = "63143b6f8007b98c53ca2149822777b3566f9241"

// rewritten has the requests for cases without keys that would fail, change the connection's state, do no work, or do
// work only under load.
var rewritten = map[string]string{
	"multi":            "multi; exec",
	"exec":             "multi; ping; exec",
	"discard":          "multi; discard",
	"watch k":          "watch k; unwatch",
	"subscribe c":      "subscribe c; unsubscribe c",
	"psubscribe c":     "psubscribe c; punsubscribe c",
	"ssubscribe c":     "ssubscribe c; sunsubscribe c",
	"evalsha x 0":      "script load return; evalsha " + returnSHA + " 0",
	"evalsha_ro x 0":   "script load return; evalsha_ro " + returnSHA + " 0",
	"client kill id 0": "client kill id 999999999",
	"config set x y":   "config set slowlog-max-len 128",
	"slowlog get":      "config set slowlog-log-slower-than 0; slowlog get",
	"keys none":        "keys *",
	"echo x":           "echo VALUE",
	"publish c x":      "publish c VALUE",
	"spublish c x":     "spublish c VALUE",
}

// repeatable lists the writes that neither use up nor enlarge their keys. The keys of other writes are reset each time.
var repeatable = strings.Fields(`set setex psetex mset getset setrange incr incrby incrbyfloat decr decrby pexpire hset hmset
	hincrby hincrbyfloat lset zincrby bitop sdiffstore sinterstore sunionstore zdiffstore zinterstore zunionstore zrangestore`)

// discarding lists the writes that can remove the value of their fixture. If they followed its RESTORE, one run would
// merge both into a write without that value, so the peak would not replicate it. With a large value, they precede it.
var discarding = strings.Fields(`del unlink getdel hdel rpop brpop ltrim spop zpopmin zpopmax bzpopmin bzpopmax zmpop bzmpop
	zremrangebyrank zremrangebyscore`)

// numeric lists the commands whose string must be 1.
var numeric = strings.Fields("incr incrby incrbyfloat decr decrby delex delifeq")

// fixtures create the keys that the cases expect.
var fixtures = map[string]string{
	"@str":  "set KEY VALUE",
	"@hll":  "pfadd KEY 1",
	"@list": "rpush KEY m1 m2 m3 VALUE",
	"@set":  "sadd KEY m1 m2 m3 VALUE",
	"@hash": "hset KEY m1 VALUE m2 1 m3 1",
	"@zset": "zadd KEY 0 m1 0 m2 0 m3 0 VALUE",
	"@stream": "xadd KEY 1-1 f m1; xadd KEY 1-2 f m2; xadd KEY 1-3 f VALUE; xgroup create KEY g 0;" +
		"xreadgroup group g c count 1 streams KEY >",
}

// split parses commands, and replaces the words that have an entry in the map.
func split(text string, replacements map[string]string) (commands [][]string) {
	for line := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == ';' || r == '\n' }) {
		words := strings.Fields(line)
		for i, word := range words {
			words[i] = cmp.Or(replacements[word], word)
		}
		commands = append(commands, words)
	}
	return commands
}

func redisCases() (cases []string) {
	for _, words := range split(commandcases.Keys+";"+commandcases.Others, nil) {
		if text := strings.Join(words, " "); !slices.Contains(omitted, text) {
			cases = append(cases, text)
		}
	}
	return cases
}

// databasesOf omits the single-shard port for the commands of Redis Cluster, which it refuses.
func databasesOf(command string) []string {
	if slices.Contains([]string{"cluster", "asking", "readonly", "readwrite"}, strings.Fields(command)[0]) {
		return databases[:1]
	}
	return databases
}

func wrapsOf(command string) []string {
	onlyAlone := !strings.Contains(command, "@") || strings.Contains(command, "@far") || strings.Contains(command, " block ")
	if onlyAlone {
		return wraps[:1]
	}
	return wraps
}

func redisWorkload(ctx context.Context, addr string, d draw, data dataset) (workload, error) {
	w := workload{timeout: 4500 * time.Millisecond}
	if d.command == "client list" { // its reply has a line for each connection
		w.bystanders = d.connections
	}
	if !strings.Contains(d.command, "@") {
		words := map[string]string{"KEY": data.prefix + keyNumber, "VALUE": data.value}
		w.setup = redisStream(split("set KEY VALUE", words), data.keys).driver() // for the commands that list or count keys
		w.request = redisStream(split(cmp.Or(rewritten[d.command], d.command), words), 1).driver()
		return w, nil
	}

	command, restores, deletes, err := expand(ctx, addr, d, data)
	if err != nil {
		return w, err
	}
	// The flags of XGROUP's subcommands are nested in its reply.
	info, err := ask(ctx, addr, []string{"command", "info", d.name()})
	switch {
	case d.size >= largeValue && slices.Contains(discarding, d.name()):
		w.setup = redisStream(restores, data.keys).driver()
		w.request = redisStream(slices.Concat(command, restores), data.keys).driver()
	case strings.Contains(info, "+write\r") && !slices.Contains(repeatable, d.name()):
		s := redisStream(slices.Concat(restores, deletes, command), data.ownKeys())
		s.private = true
		w.request = s.driver()
	case len(restores) == 0:
		w.request = redisStream(command, data.keys*unloadedSpread).driver()
	default:
		w.setup, w.request = redisStream(restores, data.keys).driver(), redisStream(command, data.keys).driver()
	}
	return w, err
}

// expand returns the wrapped command of a case on keys, and the commands that give those keys their initial state.
func expand(ctx context.Context, addr string, d draw, data dataset) (command, restores, deletes [][]string, err error) {
	if slices.Contains(numeric, d.name()) {
		data.value = "1"
	}
	dump := func(fixture string) (string, error) {
		words := map[string]string{"KEY": data.prefix + "fixture", "VALUE": data.value}
		return ask(ctx, addr, split("del KEY;"+fixture+"; dump KEY", words)...)
	}
	tag := data.prefix + keyNumber
	if d.wrap != "none" || strings.Count(d.command, "@") > 1 {
		tag = "{" + tag + "}"
	}
	words := strings.Fields(d.command)
	for i, word := range words {
		switch {
		case word == "x":
			words[i] = "X" + data.value[1:] // differs from the members of the fixtures
		case word == "PAYLOAD":
			words[i], err = dump(fixtures["@str"])
		case word == "@far":
			words[i] = data.prefix + keyNumber + word
		case word == "@new":
			words[i] = tag + word
			deletes = append(deletes, []string{"del", words[i]})
		case word[0] == '@':
			// A TTL gives PERSIST and EXPIRE GT something to change.
			payload, ttl := "", "0"
			if word == "@str" && !d.basic() {
				ttl = "5000000"
			}
			words[i] = tag + word
			payload, err = dump(fixtures[word])
			restores = append(restores, []string{"restore", words[i], ttl, payload, "replace"})
		}
		if err != nil {
			return nil, nil, nil, err
		}
	}
	switch d.wrap {
	case "multi":
		command = [][]string{{"multi"}, words, {"exists", tag}, {"exec"}}
	case "script":
		command = [][]string{append([]string{"eval", "return redis.call(unpack(ARGV))", "1", tag}, words...)}
	default:
		command = [][]string{words}
	}
	return command, restores, deletes, nil
}
