package doors_test

import (
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/tools/doors/differ"
)

// mode is how the main client sends consecutive commands.
type mode struct {
	name     string // its parts are labels for "except"
	together bool   // as opposed to one command at a time
	send     func(c *rawClient, commands [][]string, keys []string) []string
}

var modes = []mode{
	{"each-alone", false, (*rawClient).pipeline},
	{"all-pipelined", true, (*rawClient).pipeline},
	{"each-multi", false, (*rawClient).multi},
	{"all-multi", true, (*rawClient).multi},
	{"each-script", false, (*rawClient).script},
	{"all-script", true, (*rawClient).script},
}

// clientPair is one client of a scenario, with its connections to both systems.
type clientPair struct {
	chord, redis *rawClient
	far          bool  // it is connected to path.far
	blockedIn    *line // the command whose reply it has yet to read
}

// comparison is one run of a scenario.
type comparison struct {
	t *testing.T
	path
	expansion
	version int // of the protocol
	clients map[string]*clientPair
}

// compareScenario runs a scenario on Chord and on Redis, and compares the replies and the resulting keys.
func compareScenario(t *testing.T, p path, s *scenario, z size, version int) {
	c := &comparison{t, p, expansion{z, p.key, map[string]bool{p.key("a"): true}}, version, map[string]*clientPair{}}
	var lines []line
	for _, l := range s.lines {
		if !p.matches(l.except) && !(p.layout == untagged && needsOneTag(l)) {
			lines = append(lines, c.expand(l)...)
		}
	}
	defer c.cleanUp()
	for len(lines) > 0 {
		n := 1
		switch l := lines[0]; {
		case l.client == "chunked":
			c.putChunked(l.words[0], l.words[1])
		case l.client == "scan":
			c.check(l, c.scanAll(c.layout.endpoint(c.entry)), c.scanAll(c.redis))
		case l.action == ">":
			c.block(l)
		case l.action == "<":
			c.receive(l)
		case l.action == ":":
			c.exchange(l.client, (*rawClient).pipeline, lines[:1])
		default:
			for p.mode.together && n < len(lines) && lines[n].client == "" {
				n++
			}
			c.exchange("", p.mode.send, lines[:n])
		}
		lines = lines[n:]
	}
	c.compareKeys()
}

// needsOneTag reports whether docs/redis.md says that all keys of the command must have the same hash tag.
func needsOneTag(l line) bool {
	return len(l.words) > 0 && slices.Contains([]string{"MSETNX", "BLMOVE", "BRPOPLPUSH", "LMOVE", "RPOPLPUSH", "SMOVE"}, l.words[0])
}

func (c *comparison) client(name string) *clientPair {
	if c.clients[name] == nil {
		server, far := c.entry, strings.HasPrefix(name, "far")
		if far {
			server = c.far
		}
		c.clients[name] = &clientPair{chord: newRawClient(c.t, c.layout.endpoint(server), c.version), redis: newRawClient(c.t, c.redis, c.version), far: far}
	}
	return c.clients[name]
}

// exchange sends lines to both systems, compares the replies, and returns those of Redis.
func (c *comparison) exchange(client string, send func(*rawClient, [][]string, []string) []string, lines []line) []string {
	var toChord, toRedis [][]string
	keys := []string{c.key("a")} // takes a script to the owner even if its commands have no keys
	for _, l := range lines {
		toChord = append(toChord, l.words)
		switch {
		case l.want != "":
			toRedis = append(toRedis, []string{"PING"})
		case len(l.equivalent) > 0:
			toRedis = append(toRedis, l.equivalent)
		default:
			toRedis = append(toRedis, l.words)
		}
		for _, word := range l.words {
			if c.keys[word] {
				keys = append(keys, word)
			}
		}
	}
	slices.Sort(keys)
	keys = slices.Compact(keys)
	pair := c.client(client)
	got, want := send(pair.chord, toChord, keys), send(pair.redis, toRedis, keys)
	for i, l := range lines {
		c.check(l, got[i], want[i])
	}
	return want
}

var arrayHeader = regexp.MustCompile(`\*\d+\r\n`)

// check ends the run if two replies differ, because later differences would probably be consequences.
func (c *comparison) check(l line, got, want string) {
	if strings.HasPrefix(want, "-ERR syntax") || strings.HasPrefix(want, "-ERR wrong number") {
		c.t.Fatalf("%s\nthe line tests nothing, because Redis replies %q", l.source, want)
	}
	same := got == want
	switch {
	case l.want != "":
		same, want = strings.HasPrefix(got, l.want), l.want
	case l.only == "type":
		same = got[0] == want[0]
	case l.only == "elements":
		same = arrayHeader.ReplaceAllString(got, "") == arrayHeader.ReplaceAllString(want, "")
	case !same && len(l.words) > 0 && l.words[0] != "EXEC": // the random tests are lenient with EXEC
		cmd := differ.Command{Text: l.words[0]}
		if cmd.Text == "ZSCAN" { // Redis keeps the order only in a small sorted set
			cmd.Text = "HSCAN"
		}
		plain := func(reply string) string { return streamProtocol.Plain(cmd, respProtocol.Plain(cmd, reply)) }
		got, want = plain(got), plain(want)
		same = got == want || respProtocol.Same(cmd, got, want)
	}
	if same {
		return
	}
	at := 0
	for at < min(len(got), len(want)) && got[at] == want[at] {
		at++
	}
	at = max(at-40, 0)
	c.t.Fatalf("%s\nfrom byte %d on:\ngot  %.160q\nwant %.160q", l.source, at, got[at:], want[at:])
}

// block sends a command and waits until both systems have blocked the client, which fixes the order of the clients.
func (c *comparison) block(l line) {
	pair := c.client(l.client)
	c.awaitBlocked(l.source, pair.far)
	commands := [][]string{l.words}
	if c.mode.together {
		commands = append(commands, []string{"PING"}) // must wait behind the blocked command
	}
	pair.chord.write(commands...)
	pair.redis.write(commands...)
	pair.blockedIn = &l
	c.awaitBlocked(l.source, pair.far)
}

// awaitBlocked waits until Redis and one of Chord's servers count as many blocked clients as the scenario has there.
func (c *comparison) awaitBlocked(source string, far bool) {
	observer := c.client("observer")
	if far {
		observer = c.client("farobserver")
	}
	counts := map[*rawClient]int{observer.chord: 0, observer.redis: 0}
	for _, pair := range c.clients {
		if pair.blockedIn != nil {
			counts[observer.redis]++
			if pair.far == far {
				counts[observer.chord]++
			}
		}
	}
	for server, want := range counts {
		// The round trips pace this loop. It usually ends within a few, far sooner than the pause of eventually.
		for deadline, got := time.Now().Add(time.Minute), -1; got != want; {
			if time.Now().After(deadline) {
				c.t.Fatalf("%s\n%s has %d blocked clients, want %d", source, server.conn.RemoteAddr(), got, want)
			}
			got = infoField(server.do("INFO", "clients"), "blocked_clients")
		}
	}
}

// receive compares the reply to a blocked command, or a message to a subscriber.
func (c *comparison) receive(l line) {
	pair := c.client(l.client)
	replies := 1
	if pair.blockedIn != nil {
		l, pair.blockedIn = *pair.blockedIn, nil
		if c.mode.together {
			replies++
		}
	}
	for range replies {
		c.check(l, pair.chord.read(), pair.redis.read())
	}
}

// scanAll follows the cursor of SCAN to its end, and returns the distinct keys in sorted order.
func (c *comparison) scanAll(server endpoint) string {
	scan := goRedis(c.t, server).Scan(c.t.Context(), 0, "", 1000).Iterator()
	keys := slices.Sorted(scan.Vals(c.t.Context()))
	must(c.t, scan.Err())
	return strings.Join(slices.Compact(keys), " ")
}

// putChunked stores a value in blocks, which no Redis command can do.
func (c *comparison) putChunked(key, value string) {
	b, err := programs()
	must(c.t, err)
	put := b.Chord("put", "--server", c.entry.Listen, "--chunked", key, "-")
	put.Stdin = strings.NewReader(value)
	if out, err := put.CombinedOutput(); err != nil {
		c.t.Fatalf("chord put: %v\n%s", err, out)
	}
	c.client("").redis.do("SET", key, value)
}

// contentReads holds, for each reply to TYPE, the commands that read a whole key.
var contentReads = map[string][]string{
	"+string\r\n": {"GET key"},
	"+hash\r\n":   {"HGETALL key"},
	"+list\r\n":   {"LRANGE key 0 -1"},
	"+set\r\n":    {"SMEMBERS key"},
	"+zset\r\n":   {"ZRANGE key 0 -1 WITHSCORES"},
	"+stream\r\n": {"XRANGE key - +", "XINFO GROUPS key", "XPENDING key g - + 10000"},
}

// compareKeys compares the type, content and expiry of every key that the scenario has named.
func (c *comparison) compareKeys() {
	read := func(command, key string) line {
		command = strings.Replace(command, "key", key, 1)
		return line{source: "after the scenario: " + command, words: strings.Fields(command)}
	}
	keys := slices.Sorted(maps.Keys(c.keys))
	var types, contents []line
	for _, key := range keys {
		types = append(types, read("TYPE key", key))
	}
	for i, keyType := range c.exchange("observer", (*rawClient).pipeline, types) {
		for _, command := range contentReads[keyType] {
			contents = append(contents, read(command, keys[i]))
		}
		if keyType != "+none\r\n" {
			contents = append(contents, read("PEXPIRETIME key", keys[i]))
		}
	}
	c.exchange("observer", (*rawClient).pipeline, contents)
}

// cleanUp empties both databases for the next run.
func (c *comparison) cleanUp() {
	del := line{source: "after the scenario: DEL", words: slices.AppendSeq([]string{"DEL"}, maps.Keys(c.keys))}
	if c.t.Failed() {
		del.only = "type"
	}
	c.exchange("observer", (*rawClient).pipeline, []line{del})
}
