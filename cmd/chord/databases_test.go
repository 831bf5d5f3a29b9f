package main

import (
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/dataformat/keyspace"
)

func TestDatabaseFlag(t *testing.T) {
	w := currentWorld(t)
	w.must(t, "put", "k", "zero")
	w.must(t, "put", "k", "three", "--db", "3")
	w.must(t, "mput", "k=1", "--db", "31")
	w.must(t, "incr", "k", "--db", "31")
	if got := string(w.ring.records[keyspace.DatabasePrefix(31)+"k"].Value); got != "2" {
		t.Errorf("database 31 holds %q", got)
	}
	for command, want := range map[string]string{
		"get k":                             "zero",
		"get k --db 3":                      "three",
		"get k --db 3 -o json":              `"key":"k"`,
		"mget k --db 3":                     "k\tthree\n",
		"keys --db 3":                       "k\n",
		"watch k --db 3 --count 1 -o json":  `"key":"k"`,
		"watch --prefix k --db 3 --count 1": "put\tk\tthree\n",
		"export --db 0":                     `{"key":"k","value":"zero"}` + "\n",
		"export --db 3":                     `{"key":"k","value":"three"}` + "\n",
	} {
		got := w.must(t, strings.Fields(command)...)
		if !strings.Contains(got, want) || strings.Contains(got, "chord.db") || strings.Count(got, "\n") > 1 {
			t.Errorf("%s: got %q, want %q", command, got, want)
		}
	}

	w.stdin = strings.NewReader(w.must(t, "export", "--db", "3"))
	wantContains(t, w.must(t, "import", "-", "--db", "19"), "database 19: 1 key")
	w.wantValue(t, 19, "k", "three")
	w.env["CHORD_DB"] = "3"
	w.must(t, "del", "k")
	clear(w.env)

	all := saved(t, "all.jsonl", []byte(w.must(t, "export")))
	for _, test := range []struct {
		args []string
		exit int
		want string
	}{
		{[]string{"get", "k", "--db", "3"}, cli.ExitNotFound, `get "k" in database 3: not found`},
		{[]string{"put", "k", "v", "--create", "--db", "19"}, cli.ExitPrecondition, `put "k" in database 19: `},
		{[]string{"get", "k", "--db", "32"}, cli.ExitUsage, "between 0 and 31"},
		{[]string{"put", "", "v", "--db", "1"}, cli.ExitUsage, "the key is empty"},
		{[]string{"put", "k", "-", "--chunked", "--db", "1"}, cli.ExitUsage, "only in database 0"},
		{[]string{"import", all, "--db", "1"}, cli.ExitUsage, "only database 0"},
		{[]string{"import", all, "--single-shard"}, cli.ExitUsage, "already in a single-shard database"},
		{[]string{"import", all, "--single-shard", "--db", "1"}, cli.ExitUsage, "cannot be used together"},
	} {
		if code := w.chord(t, test.args...); code != test.exit || !strings.Contains(w.err.String(), test.want) {
			t.Errorf("%q: exit code %d: %s", test.args, code, &w.err)
		}
	}
}

// A user who has written a key through the --resp-single port is told where it is.
func TestHintAtSingleShardDatabase(t *testing.T) {
	w := currentWorld(t)
	w.must(t, "put", "hello", "world", "--db", "16")
	w.must(t, "put", "other", "world", "--db", "18")
	for command, want := range map[string]string{
		"get hello": "--db 16", "keys": "--db 16", "get other --db 2": "--db 18", "keys --db 2": "--db 18",
		"get other": "", "keys --db 1": "", "keys -q": "", "get other --db 16": "",
	} {
		w.chord(t, strings.Fields(command)...)
		if got := w.err.String(); !strings.Contains(got, want) || want == "" && strings.Contains(got, "--db") {
			t.Errorf("%s: got %q, want the hint %q", command, got, want)
		}
	}
}
