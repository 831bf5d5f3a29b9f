package request

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/internal/redis/quota"
)

// Limits on requests. Where Redis has the same limit, the value is that of Redis.
const (
	maxLine    = 64 << 10       // bytes of a line: an inline command, or a number
	maxCommand = 60 << 20       // bytes of a command: less than door.Server reads before it cuts a connection
	maxArgs    = maxCommand / 6 // arguments of a command: as many as fit, for an empty one is "$0\r\n\r\n"
	maxDropped = 64 << 20       // bytes of a value that is too large, but read past to keep the connection
)

const (
	// argBytes is the memory that an argument needs besides its bytes, for the slices that refer to it while the
	// command is parsed, planned and executed. It can be 16 times the size of the argument in the request.
	argBytes = 96
	freeArgs = 1024 // arguments that are not charged
)

// protocolError closes the connection, because the start of the next command cannot be found.
type protocolError string

func (e protocolError) Error() string { return "Protocol error: " + string(e) }

// ErrTooLarge is the error for a command that was skipped because an argument, or the whole command, is too large.
var ErrTooLarge = errors.New(strings.TrimPrefix(string(redis.ErrStringTooLong), "ERR "))

// Parser splits a client's input into commands. It remembers its position in an incomplete command, so that it does not
// parse the same bytes again for every packet.
type Parser struct {
	MaxBulk  int  // bytes of an argument
	Restores bool // MaxBulk does not apply to the payload of RESTORE, which holds a whole collection
	dropped  bool // an argument was too large, so the current command ends with ErrTooLarge

	Args [][]byte // of the last command, valid until the next call
	Need int      // for an incomplete command: how many bytes the next call needs, if known
	Skip int64    // how many bytes after the consumed ones must be discarded

	// The state of an incomplete command: the arguments so far, how many are missing, and the bytes parsed.
	spans   []span
	missing int
	at      int
}

// span is the position of an argument in its command.
type span struct{ from, to int32 }

// Next parses one command from the start of in and sets Args, which is empty for an empty command. It returns 0 if the
// command is incomplete.
func (p *Parser) Next(in []byte) (taken int, err error) { return p.NextFor(context.Background(), in) }

// NextFor is like Next, and charges a command with many arguments to the quota of ctx. If the memory is refused, it
// skips the command and returns the error of package quota.
func (p *Parser) NextFor(ctx context.Context, in []byte) (taken int, err error) {
	p.Args, p.Need, p.Skip = p.Args[:0], 0, 0
	if p.at == 0 && !p.dropped {
		if len(in) == 0 {
			return 0, nil
		}
		if in[0] != '*' {
			return p.inline(in)
		}
		count, end, err := number(in, 1, "too big mbulk count string", "invalid multibulk length")
		switch {
		case err != nil || end == 0:
			return 0, err
		case count > maxArgs:
			return 0, protocolError("invalid multibulk length")
		case count <= 0:
			return end, nil
		}
		p.missing, p.at, p.spans = int(count), end, p.spans[:0]
	}
	return p.bulks(ctx, in)
}

// bulks reads the arguments that are missing.
func (p *Parser) bulks(ctx context.Context, in []byte) (taken int, err error) {
	for p.missing > 0 {
		if p.at == len(in) {
			return 0, nil
		}
		if in[p.at] != '$' {
			return 0, protocolError(fmt.Sprintf("expected '$', got '%c'", in[p.at]))
		}
		size, from, err := number(in, p.at+1, "too big bulk count string", "invalid bulk length")
		switch {
		case err != nil || from == 0:
			return 0, err
		case size < 0 || size > maxDropped:
			return 0, protocolError("invalid bulk length")
		case size > int64(p.MaxBulk) && !p.atPayload(in) || int64(from)+size > maxCommand:
			p.missing, p.at, p.dropped, p.Skip = p.missing-1, 0, true, size+2
			p.spans = p.spans[:0]
			if p.missing == 0 { // what follows may take long to come
				p.dropped = false
				return from, ErrTooLarge
			}
			return from, nil
		}
		to := from + int(size)
		if to+2 > len(in) {
			p.Need = to + 2
			return 0, nil
		}
		p.spans = append(p.spans, span{int32(from), int32(to)})
		p.missing, p.at = p.missing-1, to+2
	}
	taken, p.at = p.at, 0
	if p.dropped {
		p.dropped = false
		return taken, ErrTooLarge
	}
	if len(p.spans) > freeArgs {
		if err := quota.Acquire(ctx, len(p.spans)*argBytes); err != nil {
			return taken, err
		}
		p.Args = slices.Grow(p.Args, len(p.spans))
	}
	for _, s := range p.spans {
		p.Args = append(p.Args, in[s.from:s.to:s.to])
	}
	return taken, nil
}

// atPayload reports whether the next argument is a payload that may exceed MaxBulk.
func (p *Parser) atPayload(in []byte) bool {
	const position = 3 // after the name, the key and the TTL
	return p.Restores && !p.dropped && len(p.spans) == position && bytes.EqualFold(in[p.spans[0].from:p.spans[0].to], []byte("restore"))
}

// number parses the integer on the line that starts at from. end is the start of the next line, or 0 if the line is
// incomplete.
func number(in []byte, from int, tooLong, invalid protocolError) (n int64, end int, err error) {
	length := bytes.IndexByte(in[from:], '\r')
	if length < 0 || from+length+2 > len(in) {
		if len(in)-from > maxLine {
			return 0, 0, tooLong
		}
		return 0, 0, nil
	}
	n, ok := redis.ParseInt(in[from : from+length])
	if !ok {
		return 0, 0, invalid
	}
	return n, from + length + 2, nil
}

// inline parses an inline command.
func (p *Parser) inline(in []byte) (taken int, err error) {
	end := bytes.IndexByte(in, '\n')
	if end < 0 {
		if len(in) > maxLine {
			return 0, protocolError("too big inline request")
		}
		return 0, nil
	}
	var ok bool
	if p.Args, ok = splitInline(p.Args, in[:end]); !ok {
		return 0, protocolError("unbalanced quotes in request")
	}
	return end + 1, nil
}

// Release drops references to the input, which an idle client would otherwise keep in memory. It also frees the buffers
// of a large command that is complete.
func (p *Parser) Release() {
	clear(p.Args[:cap(p.Args)])
	if p.at == 0 && cap(p.spans) > 1024 {
		p.spans, p.Args = nil, nil
	}
}
