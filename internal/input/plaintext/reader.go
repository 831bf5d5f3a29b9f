package plaintext

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"unicode/utf8"

	"golang.org/x/text/transform"
)

const (
	headBytes  = 4096 // of a file tell its encoding
	pieceBytes = 64 << 10
)

// Reader is Decode for a stream: it reads UTF-8 without a byte-order mark. Line ends stay as they are, because in some
// formats they belong to a value.
type Reader struct {
	src     *bufio.Reader
	text    io.Reader // src in UTF-8; nil before the first Read
	decoded bool      // src is something else
	line    int       // of the next piece, from 1
	piece   []byte    // what ready and rest are parts of
	ready   []byte    // checked, and not read yet
	rest    []byte    // the beginning of a character or line end, whose end comes with the next piece
	err     error
}

// NewReader returns a Reader of a file or stream. The errors of Read that are about the text are *Error.
func NewReader(r io.Reader) *Reader {
	return &Reader{src: bufio.NewReaderSize(r, pieceBytes), line: 1, piece: make([]byte, pieceBytes)}
}

// Read implements io.Reader.
func (r *Reader) Read(p []byte) (int, error) {
	if r.text == nil && r.err == nil {
		r.err = r.begin()
	}
	for len(r.ready) == 0 {
		if r.err != nil {
			return 0, r.err
		}
		r.next()
	}
	n := copy(p, r.ready)
	r.ready = r.ready[n:]
	return n, nil
}

// begin finds out the encoding.
func (r *Reader) begin() error {
	head, err := r.head()
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	in, mark, err := detect(head)
	if err != nil {
		return err
	}
	_, _ = r.src.Discard(mark) // it was there a moment ago
	r.text = r.src
	if in != nil {
		r.text, r.decoded = transform.NewReader(r.src, in.NewDecoder()), true
	}
	return nil
}

// head returns what tells the encoding, and leaves it there: up to headBytes, and of a stream that stops sending at
// least the first line, which somebody may wait for.
func (r *Reader) head() (head []byte, err error) {
	for err == nil && len(head) < headBytes && bytes.IndexByte(head, '\n') < 0 {
		_, err = r.src.Peek(len(head) + 1)
		head, _ = r.src.Peek(min(r.src.Buffered(), headBytes))
	}
	return head, err
}

// next makes another piece ready, or sets err.
func (r *Reader) next() {
	held := copy(r.piece, r.rest)
	n, err := r.text.Read(r.piece[held:])
	piece := r.piece[:held+n]
	whole := len(piece)
	if err == nil {
		whole = wholeBytes(piece)
	}
	if wrong := check(piece[:whole], r.line, r.decoded); wrong != nil {
		r.err = wrong
		return
	}
	r.line += lineEnds(piece[:whole])
	r.ready, r.rest, r.err = piece[:whole], piece[whole:], err
}

// wholeBytes returns how much of a piece is whole: without a CR at its end, behind which an LF may follow, and without
// the first bytes of a character.
func wholeBytes(piece []byte) int {
	n := len(piece)
	if n > 0 && piece[n-1] == '\r' {
		return n - 1
	}
	for i := n - 1; i >= max(0, n-utf8.UTFMax); i-- {
		if utf8.RuneStart(piece[i]) {
			if !utf8.FullRune(piece[i:]) {
				return i
			}
			break
		}
	}
	return n
}
