package format

import (
	"bytes"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
)

// protocol writes lines with commands in Redis's own protocol.
func protocol(t *testing.T, lines string) []byte {
	t.Helper()
	var out []byte
	for line := range strings.Lines(lines) {
		args, err := splitRedisLine([]byte(strings.TrimSuffix(line, "\n")))
		if err != nil {
			t.Fatal(err)
		}
		out = fmt.Appendf(out, "*%d\r\n", len(args))
		for _, arg := range args {
			out = fmt.Appendf(out, "$%d\r\n%s\r\n", len(arg), arg)
		}
	}
	return out
}

// TestRedisCommands shows what commands leave, at noon on 31 January 2026. Directives, both with lines as redis-cli
// takes them:
//
//	log     they are in an append-only file
//	lines   they are read as they stand
func TestRedisCommands(t *testing.T) {
	datadriven.RunTest(t, "testdata/redis", func(t *testing.T, d *datadriven.TestData) string {
		file := []byte(d.Input + "\n")
		if d.Cmd == "log" {
			file = protocol(t, d.Input)
		}
		return seenTime.ReplaceAllString(readEntries(t, bytes.NewReader(file), Auto, false), `"seen_time": now`)
	})
}

// seenTime matches when a consumer was last seen, which a log does not record.
var seenTime = regexp.MustCompile(`"seen_time": \d+`)

// TestLongDump: strings that are too many to keep are released, and what comes later cannot change them in silence.
func TestLongDump(t *testing.T) {
	for _, test := range []struct{ last, want string }{
		{"SET new 1", ""},
		{"SET k0 1", ""},
		{"EXPIREAT k99 4102444800", ""},
		{"INCR k0", errEvicted.Error()},
		{"DEL k0", errEvicted.Error()},
		{"RENAME k99 k0", ""},
		{"FLUSHALL", errEvicted.Error()},
		{"SWAPDB 0 1", errEvicted.Error()},
	} {
		got := make(map[string]string)
		c := redisCommands{log: true, redisKeys: newRedisKeys(readOptions{maxBytes: 100, collection: 100}, func(e Entry) error {
			got[string(e.Key)] = string(e.Value)
			return nil
		})}
		c.capacity = 20 * 350
		var err error
		do := func(line string) {
			args, _ := splitRedisLine([]byte(line))
			if err == nil {
				err = c.do(0, args)
			}
		}
		for i := range 100 {
			do(fmt.Sprintf("SET k%d %050d", i, i))
		}
		if held := len(c.database(0).keys); held < 9 || held > 20 || len(got)+held != 100 {
			t.Fatalf("%d released, %d held", len(got), held)
		}
		do(test.last)
		if err == nil {
			err = c.end()
		}
		if test.want == "" && err != nil || test.want != "" && (err == nil || !strings.Contains(err.Error(), test.want)) {
			t.Errorf("%s: got %v, want %q", test.last, err, test.want)
		}
	}
}

// TestLongDumpOfOneKey: a collection that is more than there is room for stays until all of it is there.
func TestLongDumpOfOneKey(t *testing.T) {
	got := make(map[string]int)
	c := redisCommands{log: true, redisKeys: newRedisKeys(readOptions{maxBytes: 100, collection: 1 << 20}, func(e Entry) error {
		got[string(e.Key)] = len(e.Value)
		return nil
	})}
	c.capacity = 1000
	args, err := splitRedisLine(fmt.Appendf(nil, "RPUSH list %099d", 0))
	for range 100 {
		if err == nil {
			err = c.do(0, args)
		}
	}
	if err == nil {
		err = c.do(0, [][]byte{[]byte("SET"), []byte("k"), []byte("v")})
	}
	if err == nil {
		err = c.end()
	}
	if err != nil || got["list"] != 100*100+1 || got["k"] != 1 {
		t.Errorf("got %v, %v", got, err)
	}
}
