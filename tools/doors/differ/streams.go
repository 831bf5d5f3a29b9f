package differ

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Streams is [RESP] with the stream commands only, so that a chapter builds up entries, groups and pending entries. No
// ID depends on the clock.
func Streams(version int) Protocol {
	p := RESP(version)
	p.Name, p.Plain, p.Same = fmt.Sprint("streams", version), withoutTimes, nil
	p.Command = func(r *rand.Rand, keys []string) Command {
		words := streamWords(r, keys[:2])
		return respCommand(words, keys...)
	}
	return p
}

// onStreams is the grammar of the stream commands. See respCommands for the notation. Repeated lines are more frequent.
// An idle time is either zero or far from what a run can take.
// LIMIT never follows =, which only Chord accepts from a client. TestReplicationStreams covers that form.
var onStreams = grammar(`
	XADD key newid field field
	XADD key newid field field
	XADD key newid field field field field
	XADD key NOMKSTREAM newid field field
	XADD key MAXLEN sign length newid field field
	XADD key MINID sign id newid field field
	XADD key MAXLEN ~ length LIMIT length newid field field
	EVAL fill 1 key amount
	EVAL fill 1 key amount
	XTRIM key MAXLEN sign length [MINID id]
	XTRIM key MAXLEN ~ length LIMIT length
	XTRIM key MAXLEN length LIMIT length
	XTRIM key MINID sign id
	XTRIM key MINID ~ id LIMIT length
	XTRIM key MINID ~ id
	XTRIM key MAXLEN ~ length
	XTRIM key LIMIT length
	XDEL key id
	XDEL key id id id
	XSETID key id [ENTRIESADDED length|MAXDELETEDID id|word]
	XLEN key
	XRANGE key lower upper [COUNT some|word]
	XREVRANGE key upper lower [COUNT some]
	XREAD STREAMS key readid
	XREAD COUNT some STREAMS key key readid readid
	XREAD readoption some STREAMS key readid
	XREAD BLOCK wait COUNT some STREAMS key key readid readid
	XGROUP CREATE key group groupid [MKSTREAM|ENTRIESREAD some|word]
	XGROUP CREATE key group 0 MKSTREAM
	XGROUP CREATE key group 0 MKSTREAM
	XGROUP SETID key group groupid [ENTRIESREAD some]
	XGROUP groupverb key group consumer
	XGROUP rarely key group
	XREADGROUP GROUP group consumer COUNT some STREAMS key >
	XREADGROUP GROUP group consumer COUNT some STREAMS key >
	XREADGROUP GROUP group consumer COUNT some STREAMS key readid
	XREADGROUP GROUP group consumer COUNT some NOACK STREAMS key >
	XREADGROUP GROUP group consumer COUNT some STREAMS key key > readid
	XREADGROUP GROUP group consumer BLOCK wait STREAMS key key > >
	XACK key group id
	XACK key group id id id
	XPENDING key group
	XPENDING key group lower upper some [consumer]
	XPENDING key group IDLE idle lower upper some [consumer]
	XCLAIM key group consumer idle id id id [FORCE|JUSTID|RETRYCOUNT some|IDLE 900000000|TIME 1000|LASTID id|word]
	XCLAIM key group consumer 0 id id FORCE [JUSTID|IDLE 900000000]
	XAUTOCLAIM key group consumer idle lower [COUNT some|JUSTID]
	XINFO STREAM key [FULL]
	XINFO STREAM key FULL COUNT some
	XINFO GROUPS key
	XINFO GROUPS key
	XINFO CONSUMERS key group
	seldom key
`)

// fill adds many entries, so that a stream has several nodes and pages. Their IDs are close to those of smallID.
const fill = `local last = '0-0'
if redis.call('exists', KEYS[1]) == 1 then last = redis.call('xinfo', 'stream', KEYS[1])[8] end
local ms = tonumber(string.match(last, '%d+'))
if ms > 1000 then return redis.call('del', KEYS[1]) end
for i = 1, ARGV[1] do last = redis.call('xadd', KEYS[1], (ms + math.floor(i / 40)) .. '-*', 'number', 'n' .. i) end
return last`

// streamValues takes precedence over respValues.
var streamValues = map[string][]string{
	"fill":       {fill},
	"amount":     {"3", "10", "60", "130", "450"},
	"field":      {"a", "b", "", "10", "a\r\n\x00\xff"},
	"sign":       {"~", "~", "="},
	"length":     {"0", "1", "50", "150", "250", "400", "1000", "5000", "5000", "-1", "x"},
	"some":       {"0", "1", "1", "2", "3", "5", "20", "120", "-1", "-2", "x"},
	"wait":       {"1", "1", "1", "-1", "0.5"},
	"idle":       {"0", "0", "0", "-1", "800000000", "x"},
	"group":      {"g", "g", "g", "g", "", "g\xff"},
	"consumer":   {"alice", "bob", "bo", ""},
	"groupverb":  {"CREATECONSUMER", "DELCONSUMER", "delconsumer"},
	"rarely":     {"DESTROY", "NOSUCH", "HELP", "SETID"},
	"seldom":     {"TYPE", "TYPE", "EXISTS", "GET", "LLEN", "PERSIST", "DEL"},
	"readoption": {"COUNT", "NOACK", "GROUP"},
	"newid":      {"id", "id", "ms-*", "ms-*", "ms-*"},
	"lower":      {"-", "-", "id", "id", "(id", "(-", "+"},
	"upper":      {"+", "+", "id", "id", "(id", "(+", "-"},
	"readid":     {"0", "0", "id", "id", "$", ">"},
	"groupid":    {"0", "$", "id", "id", "-"},
}

var oddIDs = []string{"0", "0-0", "0-1", "x", "", "1-", "-1", "1-2-3", "007-01", "+3", "1-*-*", "1001-18446744073709551615", "18446744073709551616", "18446744073709551615-18446744073709551614"}

// smallID returns an ID that a stream is likely to have, or now and then an unusual one.
func smallID(r *rand.Rand) string {
	ms := strconv.Itoa(r.IntN(1 + r.IntN(30)))
	switch r.IntN(16) {
	case 0:
		return one(r, oddIDs)
	case 1, 2:
		return ms
	}
	return fmt.Sprint(ms, "-", r.IntN(1+r.IntN(40)))
}

// streamWords generates a random stream command.
func streamWords(r *rand.Rand, keys []string) (words []string) {
	form := one(r, onStreams)
	phrase := slices.Clone(form.words)
	for n := r.IntN(3); n > 0 && len(form.options) > 0; n-- {
		phrase = append(phrase, one(r, form.options)...)
	}
	for _, w := range phrase {
		if values := streamValues[w]; values != nil {
			w = one(r, values)
		} else if values := respValues[w]; values != nil && w == "word" {
			w = one(r, values)
		}
		switch w {
		case "key":
			w = one(r, keys)
		case "id", "(id":
			w = strings.TrimSuffix(w, "id") + smallID(r)
		case "ms-*":
			w = fmt.Sprint(r.IntN(30), "-*")
		}
		words = append(words, w)
	}
	if words[0] != "EVAL" && r.IntN(40) == 0 {
		words = words[:len(words)-1]
	}
	return words
}

var (
	// varying matches the fields of XINFO that depend on the clock or on the shape of Redis's radix tree.
	varying = regexp.MustCompile(`(\r\n(?:idle|inactive|seen-time|active-time|radix-tree-nodes)\r\n):\d+`)
	// lag matches the counters of a group. Chord computes them as Redis 8 does, whereas Valkey 9 still counts trimmed
	// entries. The tests of rpc/resp check them.
	lag = regexp.MustCompile(`(\r\nentries-read\r\n)\S+\r\n\$3\r\nlag\r\n\S+`)
	// pendingTime matches the time of a pending entry, which precedes its delivery count.
	pendingTime = regexp.MustCompile(`(\*[34]\r\n\$\d+\r\n\d+-\d+\r\n(?:\$\d+\r\n[a-z0-9]*\r\n)?):(\d+)`)
)

// withoutTimes removes clock readings from a reply. Of a pending entry's time, it keeps whether XCLAIM has set it.
func withoutTimes(c Command, reply string) string {
	if name := c.name(); name != "XINFO" && name != "XPENDING" {
		return reply
	}
	return pendingTime.ReplaceAllStringFunc(varying.ReplaceAllString(lag.ReplaceAllString(reply, "$1"), "$1"), func(entry string) string {
		parts := pendingTime.FindStringSubmatch(entry)
		return fmt.Sprint(parts[1], max(len(parts[2]), 8), " digits")
	})
}
