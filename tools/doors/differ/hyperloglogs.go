package differ

import (
	"math/rand/v2"
	"strconv"
	"strings"
)

// HyperLogLogs is Redis's protocol with mostly HyperLogLog commands. Its GET commands compare the stored bytes. If
// tagged is true, all keys have the same hash tag.
func HyperLogLogs(version int, tagged bool) Protocol {
	p := RESP(version)
	p.Name = "hll" + strconv.Itoa(version)
	if tagged {
		p.Name = "{" + p.Name + "}" // the name is a part of each key
	}
	p.Command = func(r *rand.Rand, keys []string) Command { return respCommand(hyperLogLogWords(r, keys), keys...) }
	return p
}

// onHyperLogLogs is the grammar of the HyperLogLog commands, and of the commands that prepare and inspect their keys.
// See respCommands for the notation.
var onHyperLogLogs = grammar(`
	PFADD key [few]
	PFADD key few
	PFADD key many
	PFADD key many
	PFCOUNT key
	PFCOUNT key
	PFCOUNT [key]
	PFMERGE [key]
	PFMERGE key key
	GET key
	GET key
	GET key
	DEL key
	EXPIRE key 100000
	TTL key
	SET key sketch
	EVAL script 1 key few
`)

const staleHeader = "HYLL\x01\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x80"

// sketches are values that PFADD would not write. None has runs that end before the last register, because PFADD on
// such a value makes Redis read past its end.
var sketches = []string{
	"", "12345", "HYLL", "HYLX" + staleHeader[4:] + "\x7f\xff", "HYLL\x02" + staleHeader[5:] + "\x7f\xff", "HYLL\x00" + staleHeader[5:] + "\x7f\xff",
	staleHeader + "\x7f\xff\x80",                                        // too many registers
	"HYLL\x01abc\x07\x00\x00\x00\x00\x00\x00\x00\x7f\xff",               // a wrong cached count, and unused bytes that are set
	staleHeader + strings.Repeat("\x3f", 256),                           // not the shortest encoding
	staleHeader + strings.Repeat("\x81\x00\x80", 512) + "\x77\xff",      // runs that updates can join
	staleHeader + strings.Repeat("\x80\x80\x85", 4096),                  // sparse, but above the size limit
	staleHeader + strings.Repeat("\xff\x3b", 256),                       // the highest sparse value
	"HYLL\x00" + staleHeader[5:] + strings.Repeat("\x33\x51\x14", 4096), // dense, with saturated registers
	"HYLL\x00" + staleHeader[5:] + strings.Repeat("\x00\x00\x00", 4096), // dense and empty
}

// hyperLogLogWords generates a random command.
func hyperLogLogWords(r *rand.Rand, keys []string) (words []string) {
	elements := func(n, distinct int) {
		for range n {
			e := r.IntN(distinct)
			words = append(words, strings.Repeat("\xfe", e%19)+strconv.Itoa(e)[1:]) // every length of the hash's last block
		}
	}
	add := func(phrase []string) {
		for _, w := range phrase {
			switch w {
			case "key":
				words = append(words, one(r, keys))
			case "few":
				elements(1+r.IntN(3), 50)
			case "many":
				elements(r.IntN(1500)>>r.IntN(4), 1e6)
			case "sketch":
				words = append(words, one(r, sketches))
			case "script":
				words = append(words, "return {redis.pcall('pfadd', KEYS[1], ARGV[1]), redis.pcall('pfcount', KEYS[1])}")
			default:
				words = append(words, w)
			}
		}
	}
	if r.IntN(200) == 0 {
		return []string{"RPUSH", one(r, keys), "a"}
	}
	form := one(r, onHyperLogLogs)
	add(form.words)
	for range min(len(form.options), 1) * r.IntN(4) {
		add(one(r, form.options))
	}
	return words
}
