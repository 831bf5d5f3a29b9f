package differ

import (
	"bufio"
	"fmt"
	"math/rand/v2"
	"regexp"
	"strconv"
	"strings"
)

// Memcached is memcached's classic text protocol.
func Memcached() Protocol { return memcached("text", classicCommands, memcachedDocumented) }

// Meta is the text protocol of memcached's meta commands, mixed with some classic ones.
func Meta() Protocol { return memcached("meta", metaCommands, metaDocumented) }

func memcached(name string, forms []form, documented []*Difference) Protocol {
	return Protocol{
		Name:       name,
		Command:    func(r *rand.Rand, keys []string) Command { return memcachedCommand(r, forms, keys) },
		Read:       readMemcached,
		Plain:      withoutCAS,
		Same:       sameSeconds,
		Documented: documented,
	}
}

// mark is a no-op that follows every command. Its reply delimits the command's reply, which may have any number of
// lines, or none.
const (
	mark      = "mn\r\n"
	markReply = "MN\r\n"
)

func readMemcached(in *bufio.Reader) (string, error) {
	var all strings.Builder
	for {
		line, err := in.ReadString('\n')
		if line == markReply {
			return all.String(), err
		}
		all.WriteString(line)
		if err != nil {
			return all.String(), err
		}
	}
}

// These patterns match the CAS token in a classic reply and in a meta reply.
var (
	classicCAS = regexp.MustCompile(`VALUE (\S+ \d+ \d+) (\d+)`)
	metaCAS    = regexp.MustCompile(`^((?:HD|VA)\b[^\r\n]*) c(\d+)`)
)

// casOf returns the CAS token in a reply, or "" if there is none.
func casOf(reply string) string {
	for _, form := range []*regexp.Regexp{classicCAS, metaCAS} {
		if m := form.FindStringSubmatch(reply); m != nil {
			return m[2]
		}
	}
	return ""
}

// withoutCAS removes the CAS tokens from a reply, because they differ between servers.
func withoutCAS(_ Command, reply string) string {
	return metaCAS.ReplaceAllString(classicCAS.ReplaceAllString(reply, "VALUE $1 CAS"), "$1 CAS")
}

// renews matches the commands that change a key's CAS token in Chord but not in memcached. The saved token cannot be
// used after such a command.
var renews = regexp.MustCompile(`^(touch|gats?|mg)\b`)

// sameSeconds reports whether two replies differ only slightly in a remaining TTL or a time since last access, as
// happens when the servers respond a moment apart.
func sameSeconds(_ Command, got, want string) bool {
	first, rest, _ := strings.Cut(got, "\n")
	expected, body, _ := strings.Cut(want, "\n")
	g, w := strings.Fields(first), strings.Fields(expected)
	if rest != body || len(g) != len(w) {
		return false
	}
	for i := range g {
		if g[i] != w[i] && !(g[i][0] == w[i][0] && strings.ContainsRune("tl", rune(g[i][0])) && near(g[i][1:], w[i][1:])) {
			return false
		}
	}
	return true
}

func near(a, b string) bool {
	x, err := strconv.Atoi(a)
	y, also := strconv.Atoi(b)
	return err == nil && also == nil && x >= 0 && y >= 0 && max(x-y, y-x) <= 20
}

// memcachedCommand generates a random command. A word of memcachedData in the form is replaced by the length of a
// value, and that value is sent as the data block.
func memcachedCommand(r *rand.Rand, forms []form, keys []string) Command {
	var c Command
	var body string
	var line []string
	add := func(phrase []string) {
		for _, w := range phrase {
			if values := memcachedValues[w]; values != nil {
				w = one(r, values)
			}
			switch w {
			case "key":
				w = one(r, keys[:len(keys)/2])
				c.Keys = append(c.Keys, w)
			case "counter":
				w = one(r, keys[len(keys)/2:])
				c.Keys = append(c.Keys, w)
			case "data", "number", "large":
				value := one(r, memcachedData[w])
				w, body = strconv.Itoa(len(value)), value+"\r\n"
			}
			line = append(line, w)
		}
	}
	f := one(r, forms)
	add(f.words)
	if len(f.options) > 0 {
		for range r.IntN(5) {
			add(one(r, f.options))
		}
	}
	switch r.IntN(50) {
	case 0:
		line = line[:max(1, len(line)-1)]
	case 1:
		line = append(line, "0")
	}
	c.Text = strings.Join(line, " ")
	c.Wire = c.Text + "\r\n" + body + mark
	if body != "" {
		c.Text = fmt.Sprintf("%s %s", c.Text, shown(strings.TrimSuffix(body, "\r\n")))
	}
	return c
}

// classicCommands is the grammar of the classic commands. A lowercase word stands for a value from memcachedValues, and
// "key" and "counter" stand for keys. No command appends to a counter or asks for its size, because memcached sometimes
// pads a number with spaces when it gets shorter.
var classicCommands = grammar(`
	get key
	get key counter key
	gets key
	gets key key
	gat time key
	gats 100 key key
	set key flags time data
	set key flags time data
	set key 0 0 data
	set key 0 0 data noreply
	add key flags time data
	replace key flags time data
	set key 0 0 large
	append key flags time data
	prepend key flags time data
	cas key flags time data {cas}
	cas key flags time data version
	cas key flags time data {cas} noreply
	delete key
	delete key delta
	delete key noreply
	touch key time
	touch key time noreply
	get counter
	gets counter
	set counter flags 0 data
	set counter 0 0 number
	delete counter
	incr counter delta
	incr counter delta
	decr counter delta
	decr counter delta
	incr counter delta noreply
	verbosity 1
	odd key
`)

// metaCommands is the grammar of the meta commands. It omits the T flag of ma, because memcached ignores that flag when
// the number gets longer.
var metaCommands = grammar(`
	get key
	gets key
	set key flags time data
	cas key flags time data {cas}
	mg key [v|f|s|t|k|q|Oab|c]
	mg key v [N100|R10|R200|T100|T5000|f|s|t|k|c|q|Oab]
	mg key [v|h|l|u|odd]
	mg key [v|opaque|k]
	ms key large
	ms key data
	ms key data [F7|T100|T0|c|k|s|q|Oab|I]
	ms key data [ME|MA|MP|MR|MS|MX|N60|C{cas}|C7777777777|odd]
	md key [q|Oab|k|I|T30|C{cas}|C7777777777|odd]
	mg counter v [f|t|k|q|Oab|c]
	ms counter number [F7|T100|c|k|q]
	ma counter
	ma counter [v|t|c|q|Oab|k]
	ma counter v [N100|J13|D5|MI|MD|M+|M-|MX|C{cas}|C7777777777|odd]
	me nosuchkey
`)

var memcachedValues = map[string][]string{
	"flags":  {"0", "0", "1", "65535", "4294967295", "4294967296", "-1", "x"},
	"time":   {"0", "0", "0", "100", "2592000", "2000000000", "-1", "x"},
	"delta":  {"1", "5", "99", "10000000000", "18446744073709551615", "18446744073709551616", "-1", "0", "x"},
	"opaque": {"O" + strings.Repeat("o", 33), "O" + strings.Repeat("o", 32)},
	"odd":    {"nosuch", "GET", "Z", strings.Repeat("k", 251), "\x01"},
}

// memcachedData holds the data blocks, keyed by the grammar word that stands for their length.
var memcachedData = map[string][]string{
	"data":   {"0", "12 ", "abc", "", "-5", "a\r\nb\x00\xff", strings.Repeat("x", 200)},
	"large":  {strings.Repeat("long\r\n", 3_000)}, // used only where its lines cannot be parsed as commands
	"number": {"0", "1", "9", "10", "100", "1000000", "18446744073709551615"},
}
