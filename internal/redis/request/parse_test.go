package request

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
)

// read takes all commands from an input that comes in pieces of a size, as a connection does, and writes down what
// happens.
func read(p *Parser, in string, piece int) string {
	var out strings.Builder
	var buffer []byte
	skip := 0
	for len(in) > 0 {
		n := min(piece, len(in))
		buffer, in = append(buffer, in[:n]...), in[n:]
		p.Release()
		for len(buffer) > 0 {
			if drop := min(skip, len(buffer)); drop > 0 {
				buffer, skip = buffer[drop:], skip-drop
				continue
			}
			taken, err := p.Next(buffer)
			if err != nil {
				fmt.Fprintf(&out, "(%v)", err)
			}
			if err != nil && !errors.Is(err, ErrTooLarge) {
				return out.String()
			}
			if taken == 0 {
				if p.Need != 0 && p.Need <= len(buffer) {
					return fmt.Sprintf("%s needs %d bytes, and has %d", out.String(), p.Need, len(buffer))
				}
				break
			}
			if len(p.Args) > 0 {
				fmt.Fprintf(&out, "%q", p.Args)
			}
			buffer, skip = buffer[taken:], int(p.Skip)
		}
	}
	return out.String()
}

func TestParser(t *testing.T) {
	for _, c := range []struct{ in, want string }{
		{"*1\r\n$4\r\nPING\r\n", `["PING"]`},
		{"*2\r\n$3\r\nGET\r\n$2\r\n\r\n\r\n*1\r\n$0\r\n\r\n", `["GET" "\r\n"][""]`},
		{"*0\r\n*-1\r\n*-10\r\n\r\n\nPING\r\n", `["PING"]`},
		{"PING\n  set k   \"a b\\x41\\n\\q\" 'it\\'s \\n' a\"b\" \"\"\r\n", `["PING"]["set" "k" "a bA\nq" "it's \\n" "ab" ""]`},
		{"set \"\"\"test-key\"\"\" x\r\n", "(Protocol error: unbalanced quotes in request)"},
		{"set k \"a\r\n", "(Protocol error: unbalanced quotes in request)"},
		{"set k 'a'b\r\n", "(Protocol error: unbalanced quotes in request)"},
		{"*3000000000\r\n", "(Protocol error: invalid multibulk length)"},
		{"*x\r\n", "(Protocol error: invalid multibulk length)"},
		{"*+1\r\n", "(Protocol error: invalid multibulk length)"},
		{"*1\r\nfoo\r\n", "(Protocol error: expected '$', got 'f')"},
		{"*2\r\n$-1\r\n", "(Protocol error: invalid bulk length)"},
		{"*2\r\n$03\r\n", "(Protocol error: invalid bulk length)"},
		{"*2\r\n$2000000000\r\n", "(Protocol error: invalid bulk length)"},
		{"*1\r\n$5\r\n123456\n", `["12345"]`}, // the two bytes behind an argument are not looked at
		{
			"*3\r\n$3\r\nSET\r\n$101\r\n" + strings.Repeat("x", 101) + "\r\n$1\r\nv\r\nPING\r\n",
			`(string exceeds maximum allowed size (proto-max-bulk-len); the size of a value is limited by chordd --max-value-bytes)["PING"]`,
		},
		{
			"*2\r\n$101\r\n" + strings.Repeat("x", 101) + "\r\n$101\r\n" + strings.Repeat("x", 101) + "\r\nPING\r\n",
			`(string exceeds maximum allowed size (proto-max-bulk-len); the size of a value is limited by chordd --max-value-bytes)["PING"]`,
		},
		{"*2000\r\n" + strings.Repeat("$1\r\nx\r\n", 2000), "[" + strings.Repeat(`"x" `, 1999) + `"x"]`},
		{strings.Repeat("x", maxLine+1), "(Protocol error: too big inline request)"},
		{"*" + strings.Repeat("1", maxLine+1), "(Protocol error: too big mbulk count string)"},
		{"*1\r\n$" + strings.Repeat("1", maxLine+1), "(Protocol error: too big bulk count string)"},
	} {
		for _, piece := range []int{1, 7, len(c.in)} {
			if piece < 7 && len(c.in) > maxLine {
				continue
			}
			if got := read(&Parser{MaxBulk: 100}, c.in, piece); got != c.want {
				t.Errorf("%.50q in pieces of %d: got %s, want %s", c.in, piece, got, c.want)
			}
		}
	}
}

// However the bytes come, the commands are the same.
func FuzzParser(f *testing.F) {
	for _, in := range []string{
		"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$0\r\n\r\n*2\r\n$3\r\nget\r\n$1\r\nk\r\n", "get k\r\n*0\r\n'a b' \"\\x00\"\n", "*1\r\n$120\r\n",
		"*2\r\n$60\r\n" + strings.Repeat("y", 60) + "\r\n$1\r\na\r\nPING\n", "*1\r\n$-1\r\n", "*\r\n", "a\x00b c\n", "*1\r\n$1\r", "'\\",
	} {
		f.Add([]byte(in), uint8(3))
	}
	f.Fuzz(func(t *testing.T, in []byte, piece uint8) {
		whole := read(&Parser{MaxBulk: 50}, string(in), max(len(in), 1))
		if parts := read(&Parser{MaxBulk: 50}, string(in), int(piece)+1); parts != whole {
			t.Errorf("in pieces of %d: got %s, want %s", int(piece)+1, parts, whole)
		}
	})
}

func TestParserKeepsItsMemory(t *testing.T) {
	in := bytes.Repeat([]byte("*3\r\n$3\r\nSET\r\n$3\r\nkey\r\n$5\r\nvalue\r\n"), 100)
	p := Parser{MaxBulk: 100}
	allocs := testing.AllocsPerRun(10, func() {
		for rest := in; len(rest) > 0; {
			taken, err := p.Next(rest)
			if err != nil || !slices.EqualFunc(p.Args, []string{"SET", "key", "value"}, func(a []byte, b string) bool { return string(a) == b }) {
				t.Fatalf("got %q, %v", p.Args, err)
			}
			rest = rest[taken:]
		}
	})
	if allocs > 0 {
		t.Errorf("%v allocations for 100 commands", allocs)
	}
}
