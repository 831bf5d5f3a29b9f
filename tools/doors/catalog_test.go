package doors_test

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/chordkv/chord/tools/doors/servers"
)

// Without this flag, most sizes run on every third path. With a hash tag or in a single-shard database, that takes
// each size through each mode, and through each combination of database and route.
var allSizes = flag.Bool("allsizes", false, "run every size on every path in TestCatalog")

// TestCatalog checks the claim of docs/redis.md that commands "behave as in Redis". Chord chooses among several
// implementations of a command by the database, the receiving server, the surrounding commands and the data size,
// so the scenarios in testdata/catalog run in each combination of those.
func TestCatalog(t *testing.T) {
	reference, scenarios, sizes := redisServer(t), readScenarios(t), scales(t)
	ring := startCatalogRing(t)
	t.Run("complete", func(t *testing.T) { testComplete(t, ring[0], scenarios) })
	for i, l := range []layout{singleShard, tagged, untagged} {
		for j, route := range []string{"owner", "forwarded"} {
			t.Run(fmt.Sprint(l, "-", route), func(t *testing.T) {
				p := newPath(t, ring, reference, l, route == "forwarded")
				for k := range modes {
					p.mode, p.turn = modes[k], 2*i+j+k
					// Scripts and atomic transactions need one hash tag.
					if !p.matches([]string{"untagged+script", "untagged+multi"}) {
						t.Run(p.mode.name, func(t *testing.T) { testPath(t, ring, p, scenarios, sizes) })
					}
				}
			})
		}
		t.Run(fmt.Sprint(l, "-workers"), func(t *testing.T) {
			p := newPath(t, ring, reference, l, false)
			queues := []string{p.key("a"), p.key("b"), p.key("c")}
			got := runWorkers(t, queues, l.endpoint(ring[0]), l.endpoint(ring[1]), l.endpoint(ring[2]))
			if want := runWorkers(t, queues, reference); !slices.Equal(got, want) {
				unexpected := slices.DeleteFunc(got, func(reply string) bool { return reply == "" || slices.Contains(want, reply) })
				t.Errorf("the workers did not receive each job once; replies that Redis did not give: %q", unexpected)
			}
		})
	}
}

func startCatalogRing(t *testing.T) []*servers.Chordd {
	// Redis has no timeout for commands, so a busy machine must not make Chord reach its own.
	ring := startRing(t, "--resp-single", "127.0.0.1:0", "--allow-flush", "--resp-timeout", "50s", "--max-value-bytes", fmt.Sprint(maxValue))
	for _, server := range ring {
		eventually(t, func() error {
			out, err := runChord("status", "--server", server.Listen)
			if !strings.Contains(string(out), "all replicas are in sync") {
				return fmt.Errorf("the ring has not settled: %v\n%s", err, out)
			}
			return nil
		})
	}
	return ring
}

func testPath(t *testing.T, ring []*servers.Chordd, p path, scenarios []*scenario, sizes map[string][]size) {
	probe := &scenario{lines: []line{{source: "the check of the route", words: []string{"RPUSH", "@a", "x"}}}}
	p.key("a") // the search for an untagged key forwards commands
	p.checkRoute(t, ring, func() { compareScenario(t, p, probe, size{}, 2) })
	for _, s := range scenarios {
		if p.matches(s.except) {
			continue
		}
		list := slices.Clone(sizes["small"])
		for _, scale := range s.scales {
			if len(sizes[scale]) == 0 {
				t.Fatalf("%s: the scale %q has no sizes", s.name, scale)
			}
			list = append(list, sizes[scale]...)
		}
		t.Run(s.name, func(t *testing.T) {
			for i, z := range list {
				if !*allSizes && !z.everyPath && (i+p.turn)%3 != 0 {
					continue
				}
				version := 2 + (i+p.turn)%2
				name := fmt.Sprintf("%dx%d-resp%d", z.count, z.bytes, version)
				if passed := t.Run(name, func(t *testing.T) { compareScenario(t, p, s, z, version) }); !passed {
					break
				}
			}
			p.checkOwner(t)
		})
	}
}

// notCompared gives the reason for each command that no scenario sends. A command stands for its subcommands too.
var notCompared = map[string]string{
	"cluster": "the replies describe the ring, and the reference is not a Redis Cluster; the cluster clients' tests use it",
	"bgsave":  "Chord writes no RDB file, so it refuses the command",
	"save":    "as for BGSAVE",
}

// testComplete checks that each command that the server lists has either a scenario or a reason to have none.
func testComplete(t *testing.T, server *servers.Chordd, scenarios []*scenario) {
	client := goRedis(t, tagged.endpoint(server))
	catalog, err := client.CommandList(t.Context(), nil).Result()
	must(t, err)
	details, err := client.Command(t.Context()).Result()
	must(t, err)
	sent, inModes, blocked := map[string]bool{}, map[string]bool{}, map[string]bool{}
	for _, s := range scenarios {
		for _, l := range s.lines {
			for n := range min(len(l.words), 2) {
				name := strings.ToLower(strings.Join(l.words[:n+1], "|"))
				sent[name], inModes[name], blocked[name] = true, inModes[name] || l.client == "", blocked[name] || l.action == ">"
			}
		}
	}
	for _, name := range catalog {
		parent, _, _ := strings.Cut(name, "|")
		flags := details[parent].Flags
		switch excused := notCompared[name] != "" || notCompared[parent] != ""; {
		case sent[name] == excused:
			t.Errorf("%s needs either a line in testdata/catalog or a reason in notCompared", name)
		case !inModes[name] && (slices.Contains(flags, "write") || slices.Contains(flags, "readonly")):
			t.Errorf("%s uses keys, so the main client of a scenario must send it", name)
		case !blocked[name] && slices.Contains(flags, "blocking"):
			t.Errorf("%s can block, but no scenario makes it wait", name)
		}
	}
	for name := range notCompared {
		if !slices.Contains(catalog, name) {
			t.Errorf("notCompared lists %s, which is not a command", name)
		}
	}
}

// runWorkers lets workers on all servers compete for the jobs of several queues, and returns their replies in sorted
// order. Which worker gets a job depends on timing, but the result does not, because there is one pop for each job.
func runWorkers(t *testing.T, queues []string, entries ...endpoint) []string {
	const workers, pops = 15, 20
	replies := make([]string, workers*pops)
	var running sync.WaitGroup
	for w := range workers {
		at := entries[w%len(entries)]
		client := redis.NewClient(&redis.Options{Network: at.network, Addr: at.address, MaxRetries: -1, ReadTimeout: time.Minute})
		running.Go(func() {
			defer client.Close()
			for i := range pops {
				job, err := client.BRPop(t.Context(), time.Minute, queues...).Result()
				replies[w*pops+i] = fmt.Sprint(job, err)
				if err != nil {
					return
				}
			}
		})
	}
	producer := newRawClient(t, entries[0], 2)
	for job := range replies {
		producer.do("LPUSH", queues[job%len(queues)], fmt.Sprint(job))
	}
	running.Wait()
	slices.Sort(replies)
	return append(replies, producer.do(append([]string{"DEL"}, queues...)...))
}
