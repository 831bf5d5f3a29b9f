package differ

import (
	"fmt"
	"math/rand/v2"
	"strings"
)

// packPrelude defines what the programs of PackProgram use. show prints values in a way that does not depend on the
// order of a table's keys, and try records the results or the error of a function.
const packPrelude = `local out = {}
local function show(v)
  if type(v) == 'number' then return v ~= v and 'nan' or string.format('%.17g', v) end
  if type(v) ~= 'table' then return type(v) .. ' ' .. tostring(v) end
  local fields = {}
  for k, e in pairs(v) do fields[#fields+1] = (show(k) .. '=' .. show(e)):gsub('[^%w ={},.+-]', string.byte) end
  table.sort(fields)
  return '{' .. table.concat(fields, ',') .. '}'
end
local function record(...)
  out[#out+1] = select('#', ...)
  for i = 1, select('#', ...) do out[#out+1] = show((select(i, ...))) end
end
local function try(f) record(pcall(f)) end
local function all(...) return ... end
local cycle = {}
cycle[1] = cycle
`

// PackProgram returns a random Lua program that calls the libraries cmsgpack and struct with valid and invalid
// arguments, and returns a list of the results and errors.
func PackProgram(seed uint64) string {
	r := rand.New(rand.NewPCG(seed, 0))
	var b strings.Builder
	b.WriteString(packPrelude)
	try := func(format string, args ...any) {
		fmt.Fprintf(&b, "try(function() return all("+format+") end)\n", args...)
	}
	for range 5 {
		// The order of a map's fields is undefined, so only maps with one field are compared in their encoded form.
		packed := fmt.Sprintf("cmsgpack.pack(%s, %s)", packValue(r, 0, 1), packValue(r, 0, 1))
		try("%s", packed)
		try("cmsgpack.unpack(cmsgpack.pack(%s))", packValue(r, 0, 20))
		try("cmsgpack.unpack(%s:sub(1, %d))", packed, r.IntN(20))
		try("cmsgpack.unpack(%s)", packBytes(r))
		try("cmsgpack.unpack_one(%s, %d)", packBytes(r), r.IntN(5)-1)
		try("cmsgpack.unpack_limit(%s, %d, %d)", packBytes(r), r.IntN(5)-1, r.IntN(4))

		format, args := structFormat(r)
		try("struct.size(%q)", format)
		try("struct.pack(%q%s)", format, args)
		try("struct.unpack(%q, struct.pack(%[1]q%s))", format, args)
		try("struct.unpack(%q, %s:rep(4), %d)", format, packBytes(r), r.IntN(5))
	}
	return b.String() + "return out"
}

func packNumber(r *rand.Rand) string {
	if r.IntN(4) == 0 {
		return one(r, []string{"0", "0.5", "0.1", "-1.25", "1e100", "-1e100", "1/0", "-1/0", "1798290000123"})
	}
	// The encoding changes at these powers of two.
	return fmt.Sprintf("%s2^%d+%d", one(r, []string{"", "-"}), one(r, []int{0, 5, 7, 8, 15, 16, 31, 32, 53, 63, 64}), r.IntN(3)-1)
}

func packString(r *rand.Rand) string {
	return fmt.Sprintf("('x'):rep(%d)", one(r, []int{0, 1, 2, 3, 5, 31, 32, 255, 256}))
}

// packValue returns an expression for a value whose maps have at most the given number of fields.
func packValue(r *rand.Rand, depth, fields int) string {
	var parts []string
	switch kind := r.IntN(10); {
	case kind < 3 || depth > 2:
		return packNumber(r)
	case kind < 5:
		return packString(r)
	case kind < 6:
		return one(r, []string{"true", "false", "cycle", "try", "cjson.null", "{[2] = 1}", "{[0] = 1}", "{[1.5] = 1}", "{[true] = 1}"})
	case kind < 8:
		for range one(r, []int{0, 1, 2, 3, 15, 16}) >> (2 * depth) {
			parts = append(parts, packValue(r, depth+1, fields))
		}
	default:
		for i := range 1 + r.IntN(fields)>>(2*depth) {
			parts = append(parts, fmt.Sprintf("k%d = %s", i, packValue(r, depth+2, fields)))
		}
	}
	return "{" + strings.Join(parts, ", ") + "}"
}

// packBytes returns an expression for a short string in which MessagePack's type bytes and small lengths are frequent.
func packBytes(r *rand.Rand) string {
	var b strings.Builder
	for range r.IntN(14) {
		c := one(r, []int{0, r.IntN(4), r.IntN(4), r.IntN(256), 0x80 + 0x10*r.IntN(3) + r.IntN(3), 0xc0 + r.IntN(32)})
		fmt.Fprintf(&b, `\%d`, c)
		if c == 0xce || c == 0xd2 { // a 32-bit integer, which as a table key must not be in the millions; see docs/redis.md
			fmt.Fprintf(&b, `\%d`, 4+r.IntN(252))
		}
	}
	return "('" + b.String() + "')"
}

// structFormat returns a format, and the arguments that it takes, each after a comma.
func structFormat(r *rand.Rand) (format, args string) {
	for range r.IntN(6) {
		switch kind := r.IntN(20); {
		case kind < 10:
			format += one(r, strings.Fields("b B h H i I l L T f d i1 i3 I3 I5 i7 i8 I8 I16"))
			args += ", " + packNumber(r)
		case kind < 13:
			format += one(r, strings.Fields("s c c0 c3"))
			args += ", " + packString(r)
		case kind < 14:
			format += one(r, strings.Fields("B L d")) + "c0"
			args += ", 3, 'abc'"
		case kind < 19:
			format += one(r, []string{"<", ">", ">", " ", "x", "!", "!2", "!4", "!16"})
		default:
			format += one(r, strings.Fields("= z !3 !0 i33 c9999999999 b s"))
		}
	}
	return format, args
}
