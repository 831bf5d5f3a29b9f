package differ

import (
	"bufio"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
)

// RESP is Redis's protocol in version 2 or 3.
func RESP(version int) Protocol {
	return Protocol{
		Name:     fmt.Sprint("resp", version),
		Greeting: respCommand([]string{"HELLO", strconv.Itoa(version)}),
		Command:  func(r *rand.Rand, keys []string) Command { return respCommand(respWords(r, keys), keys...) },
		Read:     readRESP,
		Plain:    inOrder,
		Same:     sameClock,
	}
}

// respCommand encodes a command. keys lists the keys that it may refer to.
func respCommand(words []string, keys ...string) Command {
	var text, wire strings.Builder
	fmt.Fprintf(&wire, "*%d\r\n", len(words))
	c := Command{}
	for i, w := range words {
		if i > 0 {
			text.WriteByte(' ')
		}
		text.WriteString(shown(w))
		fmt.Fprintf(&wire, "$%d\r\n%s\r\n", len(w), w)
		if slices.Contains(keys, w) {
			c.Keys = append(c.Keys, w)
		}
	}
	c.Text, c.Wire = text.String(), wire.String()
	return c
}

// shown quotes a word in the syntax of redis-cli.
func shown(w string) string {
	if len(w) > 100 {
		return fmt.Sprintf("%q...(%d bytes)", w[:10], len(w))
	}
	if quoted := strconv.Quote(w); len(quoted) > len(w)+2 || strings.Contains(w, " ") || w == "" {
		return quoted
	}
	return w
}

// readRESP reads one reply and returns its raw bytes.
func readRESP(in *bufio.Reader) (string, error) {
	line, err := in.ReadString('\n')
	if err != nil || len(line) < 3 {
		return line, err
	}
	n, _ := strconv.Atoi(strings.TrimSpace(line[1:])) // a malformed length shows up later as a difference
	switch line[0] {
	case '$', '=':
		if n < 0 {
			return line, nil
		}
		body := make([]byte, n+2)
		_, err = io.ReadFull(in, body)
		return line + string(body), err
	case '%':
		n *= 2
	case '*', '~', '>':
	default:
		return line, nil
	}
	var all strings.Builder
	all.WriteString(line)
	for range n {
		part, err := readRESP(in)
		all.WriteString(part)
		if err != nil {
			return all.String(), err
		}
	}
	return all.String(), nil
}

// name returns the first word of a command in uppercase.
func (c Command) name() string {
	word, _, _ := strings.Cut(c.Text, " ")
	return strings.ToUpper(word)
}

// sameClock reports whether two replies could be the same key's TTL or expiry time, read a moment apart.
func sameClock(c Command, got, want string) bool {
	unit := int64(1)
	switch c.name() {
	case "TTL", "EXPIRETIME":
	case "PTTL", "PEXPIRETIME":
		unit = 1000
	case "EXEC":
		return sameNumbers(got, want, func(g, w int64) bool { // any of the integers could be a TTL
			return min(g, w) > 50 && max(g-w, w-g) <= w/5
		})
	default:
		return false
	}
	return sameNumbers(got, want, func(g, w int64) bool {
		return min(g, w) > 0 && max(g-w, w-g) <= 20*unit // the machine may be busy
	})
}

// sameNumbers reports whether two replies differ only in integers that asGood accepts as equivalent.
func sameNumbers(got, want string, asGood func(g, w int64) bool) bool {
	return slices.EqualFunc(strings.Split(got, "\r\n"), strings.Split(want, "\r\n"), func(a, b string) bool {
		g, ok := number(a)
		w, also := number(b)
		return a == b || ok && also && asGood(g, w)
	})
}

// number parses an integer reply.
func number(reply string) (int64, bool) {
	n, err := strconv.ParseInt(strings.TrimSpace(strings.TrimPrefix(reply, ":")), 10, 64)
	return n, err == nil && strings.HasPrefix(reply, ":")
}
