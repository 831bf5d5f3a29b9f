package format

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"time"
)

// storeCommand is a line of memcached's text protocol that announces a value: add KEY FLAGS EXPIRY BYTES.
var storeCommand = regexp.MustCompile(`^(?:add|set) (\S+) (\d+) (-?\d+) (\d+)(?: noreply)?\r?\n`)

func isMemcached(head []byte) bool { return storeCommand.Match(head) }

// readMemcached reads what "memcached-tool HOST dump" prints.
func readMemcached(in *bufio.Reader, o readOptions, emit func(Entry) error) error {
	for n := int64(1); ; n++ {
		line, err := in.ReadSlice('\n')
		for err == nil && len(bytes.TrimSpace(line)) == 0 {
			line, err = in.ReadSlice('\n')
		}
		if errors.Is(err, io.EOF) && len(bytes.TrimSpace(line)) == 0 {
			return nil
		}
		if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, bufio.ErrBufferFull) {
			return err
		}
		m := storeCommand.FindSubmatch(line)
		if m == nil {
			return fmt.Errorf(`entry %d must be a line "add KEY FLAGS EXPIRY BYTES" followed by a data line, as printed by "memcached-tool HOST dump"`, n)
		}
		e := Entry{Number: n, Pair: Pair{Key: bytes.Clone(m[1])}}
		flags, err := strconv.ParseUint(string(m[2]), 10, 32)
		if err != nil {
			return fmt.Errorf("entry %d: the flags must fit in 32 bits, but are %s", n, m[2])
		}
		e.Flags = flags // which say how the client has encoded the value
		e.Expires = memcachedExpiry(m[3], o.now)
		size, err := strconv.Atoi(string(m[4]))
		if err != nil {
			return fmt.Errorf("entry %d: size %s is too large", n, m[4])
		}
		if e.Value, e.Err, err = countedData(in, size, o.maxBytes); err != nil {
			return fmt.Errorf("entry %d, %s: %w", n, QuoteKey(e.Key), err)
		}
		if err := emit(e); err != nil {
			return err
		}
	}
}

var (
	errDataCut    = errors.New("the file is truncated in the middle of a value")
	errDataLength = errors.New("the value does not have its declared length")
)

// countedData reads a value of which the size was announced, and its line end.
func countedData(in *bufio.Reader, size, most int) (value []byte, bad, err error) {
	if size > most {
		bad = errTooLong
		_, err = in.Discard(size)
	} else {
		value = make([]byte, size)
		_, err = io.ReadFull(in, value)
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return nil, nil, errDataCut
	}
	if err != nil {
		return nil, nil, err
	}
	end, err := in.ReadSlice('\n')
	switch text, last := string(end), errors.Is(err, io.EOF); {
	case text == "\r\n" || text == "\n":
		return value, bad, nil
	case last && text == "" && !bytes.HasSuffix(value, []byte("\n")): // an editor may have removed the last line break
		return value, bad, nil
	case err != nil && !last && !errors.Is(err, bufio.ErrBufferFull):
		return nil, nil, err
	}
	return nil, nil, fmt.Errorf("%w of %d bytes; the file's line endings may have been converted", errDataLength, size)
}

// memcachedExpiry reads an expiry as the protocol has it: up to thirty days it counts from now. Older versions of
// memcached-tool wrote -1, as the server tells it, for an entry that does not expire.
func memcachedExpiry(text []byte, now time.Time) int64 {
	seconds, err := strconv.ParseInt(string(text), 10, 64)
	switch {
	case err != nil || seconds <= 0:
		return 0
	case seconds <= 30*24*60*60:
		return now.UnixMilli() + seconds*1000
	}
	return min(seconds, 1<<50) * 1000
}
