package redis

import (
	"fmt"
	"strconv"
	"testing"

	"github.com/chordkv/chord/internal/redis/collection"
)

// withLongCollections returns a store with a list and a sorted set of 2,000 elements, several times the read limit.
func withLongCollections(t *testing.T) *db {
	d := newDB(t)
	d.sizes, d.moves = collection.Sizes{Small: 200, Page: 256, Most: 8192, Read: 16 << 10}, true
	list, set := []string{"rpush", "{q}l"}, []string{"zadd", "{q}z"}
	for i := range 2000 {
		list, set = append(list, job(i%4)), append(set, strconv.Itoa(i), job(i))
	}
	d.want(":2000", list...)
	d.want(":2000", set...)
	return d
}

func job(i int) string { return fmt.Sprintf("%040d", i) }

func TestCommandsAboveTheReadLimit(t *testing.T) {
	d := withLongCollections(t)
	d.steps(
		[2]string{"lpos {q}l missing", "$-1"},
		[2]string{"lpos {q}l " + job(1) + " rank -500", ":1"},
		[2]string{"linsert {q}l before missing x", ":-1"},
		[2]string{"lrem {q}l -499 " + job(2), ":499"},
		[2]string{"lpos {q}l " + job(2) + " count 0", "*1 :2"},
		[2]string{"lrem {q}l 0 " + job(0), ":500"},
		[2]string{"ltrim {q}l 1 -1000", "+OK"},
		[2]string{"lrange {q}l 0 -1", "*1 $40 " + job(2)},

		[2]string{"zremrangebyscore {q}z 500 (1400", ":900"},
		[2]string{fmt.Sprint("zmscore {q}z ", job(499), " ", job(500), " ", job(1399), " ", job(1400)), "*4 $3 499 $-1 $-1 $4 1400"},
		[2]string{"zremrangebyrank {q}z 1 -2", ":1098"},
		[2]string{fmt.Sprint("zmscore {q}z ", job(0), " ", job(1), " ", job(1999)), "*3 $1 0 $-1 $4 1999"},
	)
}

func TestRenameMovesOnlyTheHead(t *testing.T) {
	d := withLongCollections(t)
	d.say("expire {q}l 100")
	d.pageReads, d.full = 0, true
	records, writes := len(d.records), d.clock
	d.steps([2]string{"rename {q}l {q}new", "+OK"}, [2]string{"renamenx {q}new {q}l", ":1"})
	if d.pageReads > 2 || d.clock-writes > 4 || len(d.records) > records+1 {
		t.Errorf("%d reads, %d writes, and %d more records", d.pageReads, d.clock-writes, len(d.records)-records)
	}
	d.steps(
		[2]string{"rename {q}l {q}z", "+OK"},
		[2]string{"exists {q}l {q}new", ":0"},
		[2]string{"ttl {q}z", ":100"},
		[2]string{"lpos {q}z " + job(3) + " rank 500", ":1999"},
		[2]string{"del {q}z", ":1"},
	)
	if len(d.records) > 0 {
		t.Errorf("%d pages are left", len(d.records))
	}
}

// The pages of a collection are placed by the hash tag of its key, so they cannot stay if the tag changes.
func TestRenameToAnotherTagCopies(t *testing.T) {
	d := withLongCollections(t)
	d.sizes.Read = 1 << 20
	d.steps([2]string{"rename {q}l {other}l", "+OK"}, [2]string{"lindex {other}l 1001", "$40 " + job(1)})
}
