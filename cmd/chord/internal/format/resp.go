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

	"github.com/chordkv/chord/internal/cli"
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
	cut, err := eachRESPCommand(in, c.o, func(args [][]byte) error { return c.do(0, args) })
	if err != nil {
		return err
	}
	if cut = cut || c.inMulti && c.o.appendOnly; !cut {
		return c.end()
	}
	c.o.warn(fmt.Sprintf("The append-only file ends with an incomplete command or transaction, after %s. It is left out, as it is when Redis loads the file. "+
		"This is normal if Redis is running or was killed. Otherwise, the file was not copied completely.", cli.Plural(c.commands, "command")))
	c.inMulti = false
	if err := c.end(); err != nil {
		return err
	}
	return c.emitSkipped(leftOutTail)
}

// eachRESPCommand calls do with the arguments of each command, as readRESPArgs returns them. It reports whether an
// append-only file ends in the middle of a command. That is an error in any other input, and before the last part.
func eachRESPCommand(in *bufio.Reader, o readOptions, do func(args [][]byte) error) (cut bool, err error) {
	for number := 1; ; number++ {
		mayEnd := o.appendOnly && (o.file == nil || o.file.inLastPart(in.Buffered()))
		args, err := readRESPCommand(in, o)
		switch {
		case errors.Is(err, io.EOF):
			return false, nil
		case mayEnd && (errors.Is(err, errRESPCut) || errors.Is(err, errDataLength) && atEnd(in)):
			return true, nil
		case errors.Is(err, errNotRESP):
			return false, fmt.Errorf("command %d is %w", number, err)
		case err != nil:
			return false, fmt.Errorf("command %d: %w", number, err)
		}
		if err := do(args); err != nil {
			return false, err
		}
	}
}

func atEnd(in *bufio.Reader) bool {
	_, err := in.Peek(1)
	return errors.Is(err, io.EOF)
}

var errNotRESP = errors.New("not valid RESP: the file is corrupt")

// readRESPCommand returns the next command, or io.EOF. It skips timestamp annotations and blank lines.
func readRESPCommand(in *bufio.Reader, o readOptions) ([][]byte, error) {
	line, err := in.ReadSlice('\n')
	for err == nil && (line[0] == '#' || len(bytes.TrimSpace(line)) == 0) {
		line, err = in.ReadSlice('\n')
	}
	m := respCount.FindSubmatch(line)
	switch {
	case m != nil:
		count, _ := strconv.Atoi(string(m[1]))
		return readRESPArgs(in, count, o)
	case errors.Is(err, io.EOF) && len(line) > 0 && (line[0] == '*' || line[0] == '#'):
		return nil, errRESPCut
	case err == nil, errors.Is(err, bufio.ErrBufferFull), errors.Is(err, io.EOF) && len(bytes.TrimSpace(line)) > 0:
		return nil, errNotRESP
	}
	return nil, err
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
		case err != nil && !errors.Is(err, bufio.ErrBufferFull):
			return nil, err
		default:
			return nil, errors.New("an argument is not valid RESP: the file is corrupt")
		}
		size, err := strconv.Atoi(string(m[1]))
		if err != nil {
			return nil, err
		}
		wanted, passed := o.maxBytes, false
		if i >= keys-1 {
			name := strings.ToUpper(string(args[0]))
			if strings.HasPrefix(name, "RESTORE") {
				wanted = o.collection
			}
			if t, typed := redisTypes[name]; typed {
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
