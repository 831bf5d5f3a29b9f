package e2e

import (
	"fmt"
	"strings"
	"testing"
)

// TestCommandsOnCollectionsAboveTheReadLimit uses a list and a sorted set of 40 MB each, which is more than one command
// may hold in memory. An application whose backlog has grown that large must still be able to search, move and trim it.
func TestCommandsOnCollectionsAboveTheReadLimit(t *testing.T) {
	fullTier(t)
	t.Parallel()
	d := newChordd(t, "server", "--store", "memory", "--resp-timeout", longRespTimeout.String())
	d.enableFrontends()
	startAll(t, []*chordd{d})
	c := dialRedis(t, d)

	const elements, perCommand = 10_000, 10
	element := func(i int) string { return fmt.Sprintf("%05d", i) + strings.Repeat("x", 3995) }
	for first := 0; first < elements; first += perCommand {
		push, add := []string{"RPUSH {q}jobs"}, []string{"ZADD {q}done"}
		for i := first; i < first+perCommand; i++ {
			push, add = append(push, element(i)), append(add, fmt.Sprint(i), element(i))
		}
		for _, words := range [][]string{push, add} {
			if _, err := c.do(strings.Join(words, " ")); err != nil {
				t.Fatal(err)
			}
		}
	}

	for _, step := range []struct{ command, want string }{
		{"LREM {q}jobs 0 " + element(7), "1"},
		{"LREM {q}jobs 1 missing", "0"},
		{"RENAME {q}jobs {q}paused", "OK"},
		{"EXISTS {q}jobs", "0"},
		{"LLEN {q}paused", "9999"},
		{"LINDEX {q}paused 7", element(8)},
		{"RPOP {q}paused", element(9_999)},
		{"ZREMRANGEBYSCORE {q}done 1 9000", "9000"},
		{"ZCARD {q}done", "1000"},
		{"ZSCORE {q}done " + element(9_000), ""},
		{"ZRANK {q}done " + element(9_001), "1"},
	} {
		if got, err := c.do(step.command); err != nil || got != step.want {
			t.Errorf("%.40s: got %.20q, %v, want %.20q", step.command, got, err, step.want)
		}
	}
}
