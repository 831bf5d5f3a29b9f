package doors_test

import (
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/chordkv/chord/tools/doors/servers"
)

// These scripts create their consumer first, because some servers do not replicate a consumer that gets no entry.
const (
	withConsumer = "eval redis.call('xgroup','createconsumer',KEYS[1],ARGV[2],ARGV[3]);"
	claim        = withConsumer + "redis.call(ARGV[1],KEYS[1],unpack(ARGV,2)) 1 X "
	readGroup    = withConsumer + "redis.call(ARGV[1],'group',ARGV[2],ARGV[3],'count',2,'streams',KEYS[1],'>') 1 X xreadgroup N E"
)

// rewrittenCommands add the options that change how a command is replicated. runRandom explains the notation.
var rewrittenCommands = strings.Split(strings.ReplaceAll(`xadd X maxlen ~ 5 limit 3 I E E|xadd X nomkstream minid ~ O I E E
xtrim X minid ~ O limit 3|xtrim X maxlen ~ 2 limit 0
`+claim+`xautoclaim N E 0 0 count 2|`+claim+`xclaim N E 0 O O O|`+claim+`xclaim N E 0 O force justid
xgroup setid X N $|xgroup create X N $ mkstream entriesread N|xgroup destroy X N|hincrbyfloat H n 0.5|hsetex H fnx fields 1 E E
hsetex H fxx keepttl fields 1 E E|incrbyfloat K 0.5|set K E nx get ex 9999|set K E xx keepttl|set K E pxat 1|setex K 9999 E|getset K E
set K E ifeq E|set K E ifeq E get ex 9999|set K E ifne E|getex K ex 9999|getex K persist|getex K exat 1|getdel K|expire K -1
expire K 9999 nx|expire K 99999 gt|delex K|delex K ifne E|delifeq K E|spop K 100|zadd K incr S E|zpopmax K N`, "\n", "|"), "|")

// TestReplicationStreams checks that Chord accepts its commands in the form in which each kind of server replicates
// them, and ends up with the same keys. TestCatalog checks that the scenarios contain every command.
func TestReplicationStreams(t *testing.T) {
	ring := startCatalogRing(t)
	for program, start := range map[string]func(string) (*servers.Process, string, error){
		"redis-server": servers.Redis, "redis8-server": servers.Redis8, "valkey-server": servers.Valkey,
	} {
		t.Run(program, func(t *testing.T) {
			m := &migration{source: yardstick(t, program, start), target: endpoint{"tcp", ring[0].Single}, names: map[string]bool{}}
			m.control, m.forwarder = newRawClient(t, m.source, 2), newRawClient(t, m.target, 2)
			m.control.do("CONFIG", "SET", "repl-diskless-sync", "no", "stream-node-max-entries", "3") // so that trims with ~ remove entries
			m.replica = follow(t, m.source)
			for _, s := range readScenarios(t) {
				for _, way := range modes {
					if p := (path{layout: singleShard, mode: way}); !way.together && !p.matches(s.except) {
						m.runScenario(t, s, way)
					}
				}
			}
			m.control.do("FLUSHALL")
			supported := slices.DeleteFunc(slices.Concat(snapshotCommands, rewrittenCommands), func(c string) bool { return strings.HasPrefix(c, "move ") })
			supported[slices.Index(supported, "xreadgroup group N E count 2 streams X >")] = readGroup
			runRandom(t, m.source, rand.New(rand.NewPCG(*firstSeed, 6)), 3000, supported)
			m.forward(t)
			sameContents(t, m.target, m.source)
			t.Logf("replayed %s", slices.Sorted(maps.Keys(m.names)))
		})
	}
}

// migration forwards the replication stream of a server to Chord.
type migration struct {
	source, target              endpoint
	control, replica, forwarder *rawClient
	names                       map[string]bool // of the forwarded commands
}

// runScenario sends the commands of a scenario's main client and of its blocked clients to the source, forwards the
// resulting stream, and compares the keys.
func (m *migration) runScenario(t *testing.T, s *scenario, way mode) {
	x := expansion{scales(t)["small"][0], func(name string) string { return name }, map[string]bool{}}
	m.control.do("FLUSHALL")
	main := newRawClient(t, m.source, 2)
	defer main.conn.Close()
	for _, template := range s.lines {
		for _, l := range x.expand(template) {
			switch {
			case l.want != "":
			case l.action == ">":
				c := newRawClient(t, m.source, 2)
				defer c.conn.Close()
				c.write([]string{"PING"}, l.words)
				c.read() // the server has read both commands
			case l.client != "", l.words[0] == "CLIENT": // Valkey refuses CLIENT REPLY in a transaction
			case way.name == "each-multi" && len(l.equivalent)+len(l.except) > 0: // MULTI could refuse it
				main.do(l.words...)
			default:
				way.send(main, [][]string{l.words}, nil)
			}
		}
	}
	m.control.do("SET", "scenario", s.name) // sameKeys rejects an empty database
	m.forward(t)
	sameKeys(t, 0, databaseContents(t, m.target, 0), databaseContents(t, m.source, 0))
}

// forward sends Chord what the source has replicated so far. Any error is fatal, as it is for RedisShake.
func (m *migration) forward(t *testing.T) {
	const marker = "end of the stream"
	m.control.do("PUBLISH", marker, "")
	var commands [][]string
	for words := m.replica.replicated(); !slices.Contains(words, marker); words = m.replica.replicated() {
		commands, m.names[strings.ToLower(words[0])] = append(commands, words), true
	}
	for pipeline := range slices.Chunk(commands, 1024) {
		for i, reply := range m.forwarder.pipeline(pipeline, nil) {
			if errorReply.MatchString(reply) {
				t.Fatalf("%.40q: %q", pipeline[i], reply)
			}
		}
	}
}

// errorReply also matches an error inside the reply to EXEC.
var errorReply = regexp.MustCompile(`(?m)^-[A-Z]{3,} `)
