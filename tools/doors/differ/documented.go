package differ

import (
	"regexp"
	"strings"
)

// shorter covers nondeterminism in memcached itself: whether it pads a number with spaces depends on its other
// activity.
var shorter = &Difference{
	Reason: "memcached may pad a number with trailing spaces when it gets shorter",
	Is: func(c Command, got, want string) bool {
		return sameSeconds(c, spaces.ReplaceAllString(got, "$1$2"), spaces.ReplaceAllString(want, "$1$2"))
	},
}

// spaces matches a number with trailing spaces. Its groups omit the spaces and the length that includes them.
var spaces = regexp.MustCompile(`(?m)^(VALUE \S+ \d+|VA) \d+\b([^\r\n]*\r\n\d+) *\r\n`)

// dropped is the difference in how the data block of a malformed command is handled.
var dropped = &Difference{
	Reason: "the data block of a malformed command is discarded, whereas memcached parses it as commands",
	Is: func(c Command, got, want string) bool {
		rest, ok := strings.CutPrefix(want, got)
		return ok && strings.Trim(rest, "ERO\r\n") == "" &&
			(strings.HasPrefix(got, "CLIENT_ERROR ") || got == "" && strings.Contains(c.Text, "noreply"))
	},
}

// metaDocumented lists the known differences in the meta commands.
var metaDocumented = []*Difference{shorter, dropped, {
	Reason: "Chord does not track whether a value was read before (flag h)",
	Is: func(c Command, got, want string) bool {
		return strings.Contains(got, " h0") && sameSeconds(c, strings.Replace(got, " h0", " h1", 1), want)
	},
}, {
	Reason: "ms returns the size (flag s), as newer versions of memcached do",
	Is: func(c Command, got, want string) bool {
		return c.name() == "MS" && sizeFlag.ReplaceAllString(got, "") == want
	},
}, {
	Reason: "flag N creates a missing key when ms appends, as in newer versions of memcached",
	Is: func(c Command, got, want string) bool {
		return c.name() == "MS" && strings.Contains(c.Text, " N") && strings.HasPrefix(got, "HD") && strings.HasPrefix(want, "NS")
	},
	Parts: true,
}, {
	Reason: "an append does not clear a value's stale or claimed state, and a client that reads a stale value during its replacement is also told to replace it",
	Is: func(c Command, got, want string) bool {
		got = strings.Replace(got, " h0", " h1", 1)
		return marks.MatchString(got) && sameSeconds(c, marks.ReplaceAllString(got, "$1\r"), marks.ReplaceAllString(want, "$1\r"))
	},
	Parts: true, // until the value is replaced
}}

// marks matches the flags of a stale value (W, X and Z) at the end of a reply's first line.
var marks = regexp.MustCompile(`^((?:HD|VA)[^\r\n]*?)(?: [WXZ])+\r`)

var sizeFlag = regexp.MustCompile(` s\d+`)

// memcachedDocumented lists the known differences in the classic commands.
var memcachedDocumented = []*Difference{shorter, dropped}
