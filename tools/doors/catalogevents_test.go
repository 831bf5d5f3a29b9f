package doors_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// TestCatalogEvents checks that the scenarios of TestCatalog, which send every write command, cause the same keyspace
// notifications as in Redis.
func TestCatalogEvents(t *testing.T) {
	reference, scenarios, small := redisServer(t), readScenarios(t), scales(t)["small"][0]
	ring := startCatalogRing(t)
	seen := map[string]bool{}
	for i, l := range []layout{singleShard, tagged, untagged} {
		p := newPath(t, ring, reference, l, i > 0)
		for _, p.mode = range modes {
			if p.matches([]string{"untagged+script", "untagged+multi"}) {
				continue
			}
			for _, s := range scenarios {
				// The test's own subscription would change the replies to PUBSUB.
				asksPubSub := slices.ContainsFunc(s.lines, func(l line) bool { return slices.Contains(l.words, "PUBSUB") })
				if p.matches(s.except) || asksPubSub {
					continue
				}
				t.Run(fmt.Sprint(l, "/", p.mode.name, "/", s.name), func(t *testing.T) {
					for _, e := range compareEvents(t, p, s, small) {
						seen[e.name] = true
					}
				})
			}
		}
	}
	t.Logf("compared %d kinds of events", len(seen))
}

type event struct{ key, name string }

// compareEvents runs a scenario, and returns the events of Redis.
func compareEvents(t *testing.T, p path, s *scenario, z size) []event {
	last := p.key("last") // has the same owner as the scenario's keys, so its event follows theirs
	ofChord, ofRedis := recordEvents(t, p.layout.endpoint(p.far), last), recordEvents(t, p.redis, last)
	compareScenario(t, p, s, z, 2)
	got, want := ofChord(), ofRedis()
	blocks := slices.ContainsFunc(s.lines, func(l line) bool { return l.action == ">" })
	// Only the events of one sequence have a defined order.
	sequence := func(e event) string {
		switch {
		case blocks && e.name == "xgroup-createconsumer": // Redis 7.0 creates a blocked consumer only when it serves it
			return e.key + " consumers"
		case blocks || p.layout != singleShard: // commands on different keys run concurrently
			return e.key
		}
		return ""
	}
	for _, events := range [][]event{got, want} {
		slices.SortStableFunc(events, func(a, b event) int { return strings.Compare(sequence(a), sequence(b)) })
	}
	if !slices.Equal(got, want) {
		at := 0
		for at < min(len(got), len(want)) && got[at] == want[at] {
			at++
		}
		at = max(at-2, 0)
		t.Errorf("from event %d on:\ngot  %v\nwant %v", at, got[at:min(at+6, len(got))], want[at:min(at+6, len(want))])
	}
	return want
}

// recordEvents subscribes to all events. The result writes the key last, and returns the events before that.
func recordEvents(t *testing.T, server endpoint, last string) func() []event {
	subscriber, writer := newRawClient(t, server, 2), newRawClient(t, server, 2)
	subscriber.do("CONFIG", "SET", "notify-keyspace-events", "KEA")
	subscriber.do("PSUBSCRIBE", "__key*@0__:*")
	next := func() (channel, text string) {
		lines := strings.Split(subscriber.read(), "\r\n")
		return lines[6], lines[8]
	}
	return func() (events []event) {
		writer.do("SET", last, "v")
		writer.do("DEL", last)
		for {
			ofKey, name := next()
			ofEvent, key := next()
			switch {
			case ofKey != "__keyspace@0__:"+key || ofEvent != "__keyevent@0__:"+name:
				t.Fatalf("%s has %q, but %s has %q", ofKey, name, ofEvent, key)
			case key == last && name == "del":
				return events
			case key != last && name != "expired": // when that arrives depends on timing
				events = append(events, event{key, name})
			}
		}
	}
}
