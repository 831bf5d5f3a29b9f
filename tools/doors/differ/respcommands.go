package differ

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
)

// respCommands is the grammar of the generated commands. A lowercase word stands for a value from respValues, "key" for
// a key, and "same" for a repeat of the previous key. Options in brackets are picked at random and in any order,
// including invalid combinations.
var respCommands = slices.Concat(onHashes, onLists, onSets, onSortedSets, grammar(`
	GET key
	GET key
	SET key value
	SET key value
	SET key number
	SET key value [EX seconds|PX millis|EXAT time|PXAT timemillis|KEEPTTL|NX|XX|GET|word]
	SETNX key value
	SETEX key seconds value
	PSETEX key millis value
	GETSET key value
	GETDEL key
	GETEX key [EX seconds|PX millis|EXAT time|PXAT timemillis|PERSIST|word]
	MGET key key key
	MSET key value key value
	MSET key value key
	DEL key [key|key]
	UNLINK key [key|key]
	EXISTS key [key|key]
	TOUCH key [key|key]
	TYPE key
	INCR key
	DECR key
	INCRBY key number
	DECRBY key number
	APPEND key value
	STRLEN key
	GETRANGE key index index
	SUBSTR key index index
	EXPIRE key seconds [NX|XX|word]
	PEXPIRE key millis [NX|XX|word]
	EXPIRE key someseconds [NX|XX|GT|LT]
	PEXPIRE key somemillis [NX|XX|GT|LT]
	EXPIREAT key time [NX|XX|GT|LT]
	PEXPIREAT key timemillis [NX|XX|GT|LT]
	TTL key
	PTTL key
	EXPIRETIME key
	PEXPIRETIME key
	PERSIST key
	PING [value|value]
	ECHO value
	SELECT database
	MULTI
	EXEC
	EXEC
	DISCARD
	word value key
`))

var respValues = map[string][]string{
	"value": {
		"", "hello", "a\r\nb\x00\xff", " ", "10", "-1", "3.0e3", strings.Repeat("x", 300), strings.Repeat("long\n", 13_000),
	},
	"number": {
		"0", "1", "-1", "7", "10", "9223372036854775807", "-9223372036854775808", "9223372036854775808", "007", "+5", " 5", "5 ", "-0", "1.5", "abc", "",
	},
	"field":      {"a", "b", "c", "f", "", "10", "007", "a field", strings.Repeat("f", 100)},
	"addend":     {"0.1", "0.2", "-1.5", "5", "3.0e3", "-0", "x", "", "inf", "nan"},
	"everything": {"1000", "100", "9223372036854775807", "0", "x", ""},
	"limit":      {"0", "1", "2", "-1", "9223372036854775807", "x"},
	"start":      {"0", "0", "0", "x"},
	"like":       {"*", "a*", "[a-c]", "?", "[^0-9]*", "1*", ""},
	"index":      {"0", "1", "2", "5", "-1", "-2", "-100", "100", "9223372036854775807", "-9223372036854775808", "x"},
	"seconds":    {"100", "5000", "100000", "99999999999", "0", "-1", "9223372036854775807", "x", ""},
	"millis":     {"100000", "5000000", "100000000", "99999999999999", "0", "-1", "9223372036854775807", "x"},
	"timeout":    {"0.01", "0.01", "1e-2", "-1", "x", ""},
	"time":       {"4102444800", "4000000000", "33177117420", "1", "0", "-1", "9223372036854775807", "x"},
	"timemillis": {"4102444800000", "4000000000000", "1", "0", "-1", "253402300799999", "x"},
	"database":   {"0", "0", "0", "1", "15", "32", "-1", "x"},
	"listcount":  {"0", "1", "2", "3", "-1", "-2", "100", "9223372036854775807", "-9223372036854775808", "x", ""},
	"listrank":   {"0", "1", "2", "-1", "-2", "9223372036854775807", "x"},
	"listvalue":  {"a", "b", "c", "d", "10", ""}, // few values, so that duplicates occur
	"word":       {"NOSUCH", "foo", "", "GET\r\n", strings.Repeat("y", 200)},
}

// respWords generates a random command.
func respWords(r *rand.Rand, keys []string) []string {
	var words []string
	add := func(phrase []string) {
		for _, w := range phrase {
			if values := respValues[w]; values != nil {
				w = one(r, values)
			}
			switch w {
			case "key":
				w = one(r, keys)
			case "same": // repeat the previous key
				w = words[len(words)-1]
			case "someseconds", "somemillis": // distinct TTLs, so that their order does not depend on timing
				w = strconv.Itoa(1_000_000 + r.IntN(1_000_000_000))
			}
			words = append(words, w)
		}
	}
	form := one(r, respCommands)
	add(form.words)
	if len(form.options) > 0 {
		for range r.IntN(4) {
			add(one(r, form.options))
		}
	}
	switch r.IntN(40) {
	case 0:
		switch words[0] {
		case "EXEC": // an extra argument ends the transaction in Redis, but not in Chord
		case "ZRANK", "ZREVRANK": // Redis 7.2 added an optional argument
		default:
			words = append(words, one(r, keys))
		}
	case 1:
		if !slices.Contains(byChance, words[0]) {
			words = words[:max(1, len(words)-1)]
		}
	case 2, 3, 4:
		words[0] = strings.ToLower(words[0])
	case 5:
		for i, w := range words {
			if len(w) < 9 { // probably an option
				words[i] = strings.ToLower(w)
			}
		}
	}
	return words
}

// form is a line of a grammar.
type form struct {
	words   []string
	options [][]string
}

func grammar(text string) []form {
	var all []form
	for line := range strings.Lines(strings.TrimSpace(text)) {
		words, options, _ := strings.Cut(line, "[")
		f := form{words: strings.Fields(words)}
		if options != "" {
			for o := range strings.SplitSeq(strings.TrimRight(options, "]\n"), "|") {
				f.options = append(f.options, strings.Fields(o))
			}
		}
		all = append(all, f)
	}
	return all
}
