package format

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"
)

// respHead is a command in Redis's own protocol. Append-only files may have the time before it.
var respHead = regexp.MustCompile(`^(?:#[^\n]*\n)*\*\d{1,9} *\r?\n\$\d`)

func isRESP(head []byte) bool { return respHead.Match(head) }

// respCount and respLength are the lines before a command and before an argument.
var (
	respCount  = regexp.MustCompile(`^\*(\d{1,9}) *\r?\n`)
	respLength = regexp.MustCompile(`^\$(\d{1,18}) *\r?\n`)
)

var errRESPCut = errors.New("the file is truncated in the middle of a command; if Redis was killed, repair the file with redis-check-aof --fix")

// readRESP reads commands in Redis's own protocol, as redis-dump-go, "redis-cli --pipe" and append-only files have
// them.
func readRESP(in *bufio.Reader, o readOptions, emit func(Entry) error) error {
	c := redisCommands{redisKeys: newRedisKeys(o, emit), log: true}
	return c.replay(in)
}

// replay executes the rest of the input, and emits the keys that remain.
func (c *redisCommands) replay(in *bufio.Reader) error {
	if err := eachRESPCommand(in, c.o, func(args [][]byte) error { return c.do(0, args) }); err != nil {
		return err
	}
	return c.end()
}

// eachRESPCommand calls do with the arguments of each command, as readRESPArgs returns them.
func eachRESPCommand(in *bufio.Reader, o readOptions, do func(args [][]byte) error) error {
	for number := 1; ; {
		line, err := in.ReadSlice('\n')
		if errors.Is(err, io.EOF) && len(line) == 0 {
			return nil
		}
		if err == nil && (line[0] == '#' || len(bytes.TrimSpace(line)) == 0) {
			continue // a time, or what an editor has left
		}
		m := respCount.FindSubmatch(line)
		switch {
		case m != nil:
		case errors.Is(err, io.EOF):
			return fmt.Errorf("command %d: %w", number, errRESPCut)
		default:
			return fmt.Errorf("command %d is not valid RESP: the file is corrupt", number)
		}
		count, _ := strconv.Atoi(string(m[1]))
		args, err := readRESPArgs(in, count, o)
		if err != nil {
			return fmt.Errorf("command %d: %w", number, err)
		}
		if err := do(args); err != nil {
			return err
		}
		number++
	}
}

// readRESPArgs reads the arguments of a command. nil stands for one that is over the limits. A collection may be longer
// than the memory: its elements end with nil where they are too many together, and of what is left out only the keys
// are read.
func readRESPArgs(in *bufio.Reader, count int, o readOptions) (args [][]byte, err error) {
	const keys = 3       // with the command
	left := o.collection // for all elements
	for i := range count {
		line, err := in.ReadSlice('\n')
		m := respLength.FindSubmatch(line)
		switch {
		case m != nil:
		case errors.Is(err, io.EOF):
			return nil, errRESPCut
		default:
			return nil, errors.New("an argument is not valid RESP: the file is corrupt")
		}
		size, err := strconv.Atoi(string(m[1]))
		if err != nil {
			return nil, err
		}
		wanted, passed := o.maxBytes, false
		if i >= keys-1 {
			if t, typed := redisTypes[strings.ToUpper(string(args[0]))]; typed {
				wanted, left = left, left-size-1
				passed = args[len(args)-1] == nil || t.kind != "" && i >= keys
			}
		}
		if passed {
			wanted = -1
		}
		arg, _, err := countedData(in, size, wanted)
		if errors.Is(err, errDataCut) {
			err = errRESPCut
		}
		if err != nil {
			return nil, err
		}
		if !passed {
			args = append(args, arg)
		}
	}
	return args, nil
}
