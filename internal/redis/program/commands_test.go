package program

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/node"
)

func TestCommands(t *testing.T) {
	o := newOwner(t, Config{})
	for _, c := range []struct{ line, want string }{
		{"MSET {t}a 1 {t}b 2 {t}a 3", "+OK"},
		{"mget {t}a {t}none {t}b", "*3 $1 3 $-1 $1 2"},
		{"mset {t}a 1 {t}b", "-ERR wrong number of arguments for 'mset' command"},
		{"rpush {t}l x y z", ":3"},
		{"lmove {t}l {t}m left right", "$1 x"},
		{"blpop {t}none {t}l 0", "*2 $4 {t}l $1 y"},
		{"blpop {t}none {t}none2 0", "*-1"},
		{"lmpop 2 {t}none {t}m left", "*2 $4 {t}m *1 $1 x"},
		{"blmove {t}none {t}m left left 0", "$-1"},
		{"zadd {t}z 1 a", ":1"},
		{"zunion 2 {t}z {t}none", "*1 $1 a"},
		{"zunion 2 {t}z {t}a", "-" + string(redis.ErrWrongType)},
		{"memory usage {t}none", "$-1"},
		{"incrby {t}a x", "-" + string(redis.ErrInteger)},
		{"get", "-ERR wrong number of arguments for 'get' command"},
		{"get \x00chord.journal\x00{t}", "-" + string(ErrReservedKey)},
		{"del {t}a {t}b {t}none", ":2"},
		{"lmove {t}l {other}l left left", "failed: " + node.ErrApart.Error()},
		{"llen {t}l", ":1"},
	} {
		o.expect(c.want, lines(c.line))
	}
}

func TestStepsHaveTheirOwnDatabaseAndProtocol(t *testing.T) {
	o, db := newOwner(t, Config{}), "\x00chord.db\x001\x00"
	o.expect("+OK _ $1 1 $-1", steps(
		Step{Prefix: db, Args: words("set {t}a 1")}, Step{RESP3: true, Args: words("get {t}a")},
		Step{Kind: Part, Prefix: db, Name: "mget", Args: words("{t}a")}, command("get {t}a"),
	))
	if !o.records[db+"{t}a"].Found || len(o.records) != 1 {
		t.Errorf("the store holds %v", o.records)
	}
	o.expect("failed: "+ErrMalformed.Error(), steps(Step{Prefix: "\x00chord.access.", Args: words("set a 1")}))
}

func TestResultCountsHitsAndWrites(t *testing.T) {
	o := newOwner(t, Config{})
	replies := o.batch(lines("lpush k x"), lines("llen k"), lines("lpop k"), lines("lpop k", "llen k", "exists k"))
	for i, want := range []Result{{Modified: true}, {Hits: 1}, {Modified: true}, {Misses: 2}} {
		r, err := DecodeResult(replies[i].Value)
		if err != nil || r.Modified != want.Modified || replies[i].Wrote != want.Modified || r.Hits != want.Hits || r.Misses != want.Misses {
			t.Errorf("program %d: got %+v, %v, Wrote %v; want %+v", i, r, err, replies[i].Wrote, want)
		}
	}
	if o.gets != 1 || len(o.records) != 0 {
		t.Errorf("%d reads, and the store holds %v", o.gets, o.records)
	}
}

func TestLaterReadKeepsEarlierWrite(t *testing.T) {
	o := newOwner(t, Config{})
	o.expect("+OK | :1 | $1 v", lines("set k v"), lines("expire k 100"), lines("get k"))
	o.expect("$1 v :100", lines("get k", "ttl k"))
}

func TestAttempts(t *testing.T) {
	var asked []string
	o := newOwner(t, Config{Turn: func(key, ticket []byte, elements int, _ time.Time) bool {
		asked = append(asked, fmt.Sprintf("%s %s %d", key, ticket, elements))
		return string(ticket) != "late"
	}})
	try := func(kind Kind, line, keys, ticket string) Step {
		return Step{Kind: kind, Args: words(line), Keys: words(keys), Ticket: []byte(ticket)}
	}
	o.expect(":2 +OK", lines("rpush {t}l x y", "set {t}s v"))
	r, err := DecodeResult(o.batch(steps(
		try(Check, "blpop {t}l 0", "{t}l", "check"),
		try(Check, "blpop {t}s 0", "{t}s", "wrong"),
		try(Attempt, "blpop {t}l 0", "{t}l", "late"),
		try(Attempt, "blpop {t}none {t}l 0", "{t}none {t}l", "first"),
		try(Attempt, "blmove {t}l {t}m left left 0", "{t}l", ""),
		try(Attempt, "blpop {t}l 0", "{t}l", ""),
	))[0].Value)
	want := []string{"", "-" + string(redis.ErrWrongType) + "\r\n", "", "*2\r\n$4\r\n{t}l\r\n$1\r\nx\r\n", "$1\r\ny\r\n", ""}
	if err != nil || fmt.Sprintf("%q", r.Replies) != fmt.Sprintf("%q", want) {
		t.Errorf("got %q, %v; want %q", r.Replies, err, want)
	}
	if want := []string{"{t}l check 0", "{t}l late 2", "{t}none first 0", "{t}l first 2"}; !slices.Equal(asked, want) {
		t.Errorf("Turn was asked about %q, want %q", asked, want)
	}
	o.expect(":1", lines("llen {t}m"))
}
