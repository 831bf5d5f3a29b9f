package format

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"io"
	"regexp"
)

// errTooLong: it cannot be a key and a value within the limits.
var errTooLong = errors.New("the entry is longer than the ring's size limits allow")

// eachLine gives emit what parse makes of each line that is not blank. The line belongs to parse until it returns.
func eachLine(in *bufio.Reader, o readOptions, parse func(line []byte) Entry, emit func(Entry) error) error {
	r := lineReader{r: in, max: o.maxBytes, collection: o.collectionBytes()}
	for {
		line, err := r.read()
		var e Entry
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case errors.Is(err, errTooLong):
			e.Err = err
		case err != nil:
			return err
		case len(line) == 0 || string(line) == "\r":
			continue
		default:
			e = parse(line)
		}
		e.Number, e.Line, e.Unterminated = r.line, r.line, r.ended
		if err := emit(e); err != nil {
			return err
		}
	}
}

// lineReader reads lines and counts them.
type lineReader struct {
	r          *bufio.Reader
	max        int  // bytes of a line
	collection int  // bytes of one that has a collection; 0: none has
	end        byte // of a line, 0 for the newline
	buf        []byte
	line       int64 // number of the last one
	ended      bool  // the input has ended inside the last one
}

// collectionLine is the beginning of a line that has a collection: as JSON, or in a command for Redis.
var collectionLine = regexp.MustCompile(`"value(?:_base64)?" *: *[\[{]|^ *(?i:HM?SET|[LR]PUSH|SADD|ZADD) `)

// read returns the next line without its end; it is valid until the next call. errTooLong leaves the reader behind
// the line, and the beginning of that in buf; io.EOF is the end.
func (r *lineReader) read() ([]byte, error) {
	r.buf = r.buf[:0]
	end := cmp.Or(r.end, '\n')
	length, most := 0, r.max
	for {
		part, err := r.r.ReadSlice(end)
		if length <= most+1 { // otherwise the line is already too long, and the rest is discarded
			r.buf = append(r.buf, part...)
			if len(r.buf) > most+1 && most < r.collection && collectionLine.Match(r.buf[:min(len(r.buf), headBytes)]) {
				most = r.collection
			}
			r.buf = r.buf[:min(len(r.buf), most+1)]
		}
		length += len(part)
		switch {
		case errors.Is(err, bufio.ErrBufferFull):
			continue
		case err != nil && (length == 0 || !errors.Is(err, io.EOF)): // the last line of a file may lack its newline
			return nil, err
		}
		r.line++
		r.ended = err != nil
		if length > most+1 {
			return nil, errTooLong
		}
		return bytes.TrimSuffix(r.buf, []byte{end}), nil
	}
}
