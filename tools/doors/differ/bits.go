package differ

import (
	"math/rand/v2"
	"strconv"
	"strings"
)

// Bits is Redis's protocol with mostly bit commands. If tagged is true, all keys have the same hash tag.
func Bits(version int, tagged bool) Protocol {
	p := RESP(version)
	p.Name = "bits" + strconv.Itoa(version)
	if tagged {
		p.Name = "{" + p.Name + "}" // the name is a part of each key
	}
	p.Command = func(r *rand.Rand, keys []string) Command { return respCommand(bitWords(r, keys), keys...) }
	return p
}

// onBits is the grammar of the bit commands, and of the commands that prepare and inspect their keys. See respCommands
// for the notation.
var onBits = grammar(`
	SET key bitmap
	SET key bitmap
	SET key bitmap EX 100000
	GET key
	GET key
	TTL key
	DEL key
	RPUSH key a
	SETBIT key offset bit
	SETBIT key offset bit
	GETBIT key offset
	GETBIT key far
	BITCOUNT key [position]
	BITCOUNT key position position
	BITCOUNT key position position unit
	BITPOS key bit [position]
	BITPOS key bit position position
	BITPOS key bit position position unit [unit]
	BITOP operation key key [key|key]
	BITOP operation key key
	BITFIELD key [GET type offset|GET type far|SET type offset operand|INCRBY type offset operand|OVERFLOW mode]
	BITFIELD key OVERFLOW mode SET type offset operand [INCRBY type offset operand|OVERFLOW mode|GET type|unit]
	BITFIELD key OVERFLOW mode INCRBY type offset operand [INCRBY type offset operand|GET type offset]
	BITFIELD key OVERFLOW mode SET type 0 operand INCRBY sametype 0 operand GET sametype 0
	BITFIELD_RO key GET type offset [GET type far|GET type offset|OVERFLOW mode|SET type offset operand]
`)

// bitValues has the fixed choices for each lowercase word. Some words usually stand for a random number instead.
var bitValues = map[string][]string{
	"bitmap": {
		"", "\x00", "\xff", "\xff\xf0\x00", "\x00\x0f\xff", "12345", "foobar", strings.Repeat("\xff", 40), strings.Repeat("\x00", 40),
		strings.Repeat("\xff", 25) + "\xfb", strings.Repeat("\x00", 25) + "\x10", strings.Repeat("bitmap", 50),
	},
	"bit":       {"0", "1", "0", "1", "0", "1", "0", "1", "2", "-1", "x"},
	"offset":    {"#0", "#1", "#7", "#", "#-1", "-1", "x", "100000", "4294967296", "#4294967296"},
	"far":       {"4294967295", "4294967296", "300000000", "#67108863", "#67108864"},
	"position":  {"0", "-1", "1000", "-1000", "-2000", "9223372036854775807", "-9223372036854775808", "x"},
	"unit":      {"BIT", "BIT", "bit", "BYTE", "byte", "NIBBLE"},
	"operation": {"AND", "OR", "XOR", "NOT", "and", "or", "xor", "not", "NAND", "ANDS"},
	"mode":      {"WRAP", "SAT", "SAT", "FAIL", "wrap", "sat", "fail", "NONE"},
	"type":      {"i64", "i64", "i63", "u63", "i1", "u1", "i8", "u8", "u64", "i65", "u0", "I8", "U8", "u08", "8", "i", ""},
	"operand":   {"0", "1", "-1", "9223372036854775807", "-9223372036854775808", "-9223372036854775700", "x"},
}

// bitWords generates a random command.
func bitWords(r *rand.Rand, keys []string) (words []string) {
	lastType := ""
	add := func(phrase []string) {
		for _, symbol := range phrase {
			w := symbol
			switch random := r.IntN(4) > 0; {
			case w == "key":
				w = one(r, keys)
			case w == "sametype":
				w = lastType
			case w == "offset" && random:
				w = strconv.Itoa(r.IntN(100))
			case w == "position" && random:
				w = strconv.Itoa((r.IntN(500) - 250) >> r.IntN(7))
			case w == "type" && random:
				w = one(r, []string{"i", "u"}) + strconv.Itoa(1+r.IntN(63))
			case w == "operand" && random:
				w = strconv.FormatInt(int64(r.Uint64())>>r.IntN(64), 10)
			case bitValues[w] != nil:
				w = one(r, bitValues[w])
			}
			if words = append(words, w); symbol == "type" {
				lastType = w
			}
		}
	}
	form := one(r, onBits)
	add(form.words)
	for range min(len(form.options), 1) * r.IntN(4) {
		add(one(r, form.options))
	}
	if r.IntN(40) == 0 {
		words = words[:len(words)-1]
	}
	return words
}
