package redis

import (
	"slices"
	"strings"
	"testing"
)

func TestSets(t *testing.T) {
	d := newDB(t)
	d.steps([][2]string{
		{"sadd s a b a", ":2"},
		{"sadd s b c", ":1"},
		{"type s", "+set"},
		{"expire s 100", ":1"},
		{"srem s a x a", ":1"},
		{"ttl s", ":100"},
		{"smembers s", "*2 $1 b $1 c"},
		{"sscan s 0 match c", "*2 $1 0 *1 $1 c"},
		{"sscan s 0 novalues", "-ERR syntax error"},
		{"srandmember s -9223372036854775807", "-ERR the reply would be too large; request less data at a time"},
		{"get s", wrongType},
		{"hget s b", wrongType},
		{"srem s b c", ":2"},
		{"exists s", ":0"},
		{"set s plain", "+OK"},
		{"sadd s a", wrongType},
		{"spop s", wrongType},
	}...)
	d.resp3 = true
	d.steps([][2]string{
		{"sadd r a", ":1"},
		{"smembers r", "~1 $1 a"},
		{"srandmember r 2", "*1 $1 a"},
		{"spop r 2", "~1 $1 a"},
		{"spop r 2", "~0"},
		{"spop r", "_"},
		{"smembers r", "~0"},
	}...)
}

// Chosen at random, members come with the same chance, and once unless the same may come again.
func TestRandomMembers(t *testing.T) {
	d := newDB(t)
	d.say("sadd s 0 1 2 3 4")
	d.say("hset h 0 0 1 1 2 2 3 3 4 4")
	members := func(line string) []string {
		var found []string
		for i, word := range strings.Fields(d.say(line)) {
			if i%2 == 0 && i > 0 || line == "spop s" && i == 1 {
				found = append(found, word)
			}
		}
		return found
	}
	for _, line := range []string{"srandmember s 3", "srandmember s -3", "hrandfield h 3", "hrandfield h -3"} {
		seen, twice := make(map[string]int), false
		for range 300 {
			some := members(line)
			if len(some) != 3 {
				t.Fatalf("%s: got %v", line, some)
			}
			for _, m := range some {
				seen[m]++
			}
			slices.Sort(some)
			twice = twice || len(slices.Compact(some)) < 3
		}
		if want := strings.Contains(line, "-"); twice != want {
			t.Errorf("%s: a member came twice: %v", line, twice)
		}
		for _, m := range []string{"0", "1", "2", "3", "4"} {
			if seen[m] < 90 { // 180 are to be expected, give or take 9
				t.Errorf("%s: %s came %d times", line, m, seen[m])
			}
		}
	}

	// What is popped is no longer there.
	all := append(members("spop s"), members("spop s 3")...)
	all = append(all, members("smembers s")...)
	slices.Sort(all)
	if got := strings.Join(all, ""); got != "01234" {
		t.Errorf("popped and left: %s", got)
	}
}

func TestMoveFromMissingSet(t *testing.T) {
	newDB(t).steps([][2]string{
		{"set text x", "+OK"},
		{"smove missing text m", ":0"},
		{"smove text missing m", wrongType},
		{"sadd s a", ":1"},
		{"smove s text m", wrongType},
	}...)
}
