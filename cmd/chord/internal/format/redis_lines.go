package format

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// redisCommand is a line with a command that dumps have, and anyCommand one that redis-cli may take. A TAB between
// words is that of another format.
var (
	redisCommand = regexp.MustCompile(`^(?i:SET|SETEX|PSETEX|SETNX|MSET|DEL|HM?SET|[LR]PUSH|SADD|ZADD|XADD|SELECT|FLUSH(?:DB|ALL)|MULTI)(?: +[^ \t]+ *(?:$|[^\t])|$)`)
	anyCommand   = regexp.MustCompile(`^[A-Za-z.]+(?: |$)`)
	// dumpedLine is one of a dump tool. Between them there may be anything: the rest of values that have several lines.
	dumpedLine = regexp.MustCompile(`^(?:SELECT \d+$|(?:SET|HSET|HMSET|RPUSH|SADD|ZADD) +[^ \t]+ [^\t])`)
)

// isRedisCommands recognizes lines like SET user:1 "Anna".
func isRedisCommands(head []byte) bool {
	wanted, all, dumped := redisCommand, true, 0
	for line := range bytes.Lines(head) {
		if line = bytes.Trim(line, " \r\n"); len(line) == 0 || line[0] == '#' {
			continue
		}
		matches := wanted.Match(line)
		if !matches && wanted == redisCommand {
			return false
		}
		if wanted, all = anyCommand, all && matches; dumpedLine.Match(line) {
			dumped++
		}
	}
	return wanted == anyCommand && (all || dumped > 1)
}

func readRedisCommands(in *bufio.Reader, o readOptions, emit func(Entry) error) error {
	if head, _ := in.Peek(in.Buffered()); bytes.HasPrefix(head, []byte("{")) || bytes.HasPrefix(head, []byte("[")) {
		return readRedisJSON(in, o, emit) // which says what is wrong with it
	}
	c := redisCommands{redisKeys: newRedisKeys(o, emit)}
	lines := lineReader{r: in, max: o.maxBytes, collection: o.collectionBytes()}
	var by dumpGoDetector
	for {
		line, err := lines.read()
		if errors.Is(err, io.EOF) {
			if err := by.check(); err != nil {
				return err
			}
			return c.end()
		}
		if err != nil && !errors.Is(err, errTooLong) {
			return err
		}
		if err != nil {
			line = lines.buf // the beginning tells the key
		}
		if line = bytes.Trim(line, " \t\r"); len(line) == 0 && err == nil {
			continue
		}
		args, wrong := splitRedisLine(line)
		if err == nil {
			by.observe(lines.line, line, args)
			err = wrong
		}
		if bytes.HasPrefix(line, []byte("#")) {
			continue
		}
		if err := c.doLine(lines.line, args, err); err != nil {
			return err
		}
	}
}

// doLine carries out the command of a line, of which the end may be wrong.
func (c *redisCommands) doLine(line int64, args [][]byte, wrong error) error {
	t, typed := redisType{}, false
	if len(args) > 1 {
		t, typed = redisTypes[strings.ToUpper(string(args[0]))]
	}
	switch {
	case wrong == nil, t.kind != "" && !errors.Is(wrong, errOpen):
		return c.do(line, args)
	case typed && errors.Is(wrong, errTooLong):
		return c.do(line, [][]byte{args[0], args[1], nil})
	}
	if c.line = line; !errors.Is(wrong, errOpen) && len(args) > 1 {
		wrong = c.failKey(args[1:], wrong)
	}
	if wrong != nil {
		return fmt.Errorf("line %d: %w", line, wrong)
	}
	return nil
}

// splitRedisLine splits a line as redis-cli does: at blanks, with "..." that has escapes, and '...' in which only \' is
// one. If the line is wrong, the arguments before that are returned too.
func splitRedisLine(line []byte) (args [][]byte, err error) {
	// The redis-dump of Node.js, which writes names eight characters wide, has also escaped the backslash in '...'.
	single := `'`
	if bytes.HasPrefix(line, []byte("SET     ")) {
		single = `'\`
	}
	for {
		if line = bytes.TrimLeft(line, " \t\r"); len(line) == 0 {
			return args, nil
		}
		var arg []byte
		switch line[0] {
		case '"':
			arg, line, err = unquoteRedis(line, `"'\nrtba`)
		case '\'':
			arg, line, err = unquoteRedis(line, single)
		default:
			end := bytes.IndexAny(line, " \t\r")
			if end < 0 {
				end = len(line)
			}
			arg, line = bytes.Clone(line[:end]), line[end:]
		}
		if err != nil {
			return args, err
		}
		args = append(args, arg)
	}
}

var errOpen = errors.New(`a quote is not closed; write a line break inside a value as \n, or dump the data as JSON or RESP instead`)

// unquoteRedis reads an argument between quotation marks, in which a backslash escapes some characters.
func unquoteRedis(text []byte, escaped string) (arg, rest []byte, err error) {
	arg = []byte{}
	quote := text[0]
	for i := 1; i < len(text); i++ {
		if text[i] == quote {
			if rest = text[i+1:]; len(rest) > 0 && !bytes.ContainsRune([]byte(" \t\r"), rune(rest[0])) {
				return nil, nil, fmt.Errorf(`unexpected text after the closing %c: write a quote inside a value as \%c`, quote, quote)
			}
			return arg, rest, nil
		}
		if text[i] != '\\' || i+1 == len(text) {
			arg = append(arg, text[i])
			continue
		}
		i++
		at := strings.IndexByte(escaped, text[i])
		switch {
		case at >= len(`"'\`):
			arg = append(arg, "\n\r\t\b\a"[at-len(`"'\`)])
		case at >= 0:
			arg = append(arg, text[i])
		case quote == '\'':
			arg = append(arg, '\\', text[i])
		default:
			b, err := strconv.ParseUint(string(text[min(i+1, len(text)):min(i+3, len(text))]), 16, 8)
			if text[i] != 'x' || err != nil || i+2 >= len(text) {
				return nil, nil, fmt.Errorf(`unknown escape \%c: write a backslash as \\`, text[i])
			}
			arg, i = append(arg, byte(b)), i+2
		}
	}
	return nil, nil, errOpen
}

// dumpGoDetector finds lines that mean one thing to redis-cli and another if redis-dump-go wrote them. That tool quotes
// an argument that is empty or contains a space, but escapes nothing.
type dumpGoDetector struct {
	selects   bool  // the first line is SELECT, as with redis-dump-go
	other     bool  // redis-dump-go does not write such lines
	ambiguous int64 // the first line that means two things
}

// dumpGoLine is what redis-dump-go may have written, with the value of a string, or the elements of a collection.
var dumpGoLine = regexp.MustCompile(strings.ReplaceAll(
	`^(?:SELECT \d+|EXPIREAT .*|SET KEY(?: (".* .*"|[^ ]+))?|(?:HSET|RPUSH|SADD|ZADD) KEY (.*))$`, "KEY", `(?:"[^"]* [^"]*"|[^ "'][^ ]*)`))

// withBlank is an argument for which there have to be quotation marks.
var withBlank = regexp.MustCompile(`(?:^| )"[^"]* `)

// observe looks at a line, and at its arguments for redis-cli.
func (a *dumpGoDetector) observe(number int64, line []byte, args [][]byte) {
	m := dumpGoLine.FindSubmatch(line)
	if m == nil {
		a.other = true
		return
	}
	a.selects = a.selects || number == 1 && bytes.HasPrefix(line, []byte("SELECT"))
	written, _, _ := strings.Cut(string(line), " ")
	for _, arg := range args[min(1, len(args)):] {
		if text := string(arg); text == "" || strings.Contains(text, " ") {
			written += ` "` + text + `"`
		} else {
			written += " " + text
		}
	}
	value := slices.Concat(m[1], m[2])
	if value != nil && written != string(line) && (a.selects || withBlank.Match(value)) && a.ambiguous == 0 {
		a.ambiguous = number
	}
}

// check returns an error if nobody can say what a line means.
func (a *dumpGoDetector) check() error {
	if a.other || a.ambiguous == 0 {
		return nil
	}
	return fmt.Errorf("line %d is ambiguous, because redis-dump-go and redis-cli treat quotes and backslashes differently. If the file is from redis-dump-go, dump the data again with \"-output resp\". Otherwise, mark the file as redis-cli commands by putting quotes around one of its unquoted keys", a.ambiguous)
}
