package cli

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// encodeJSON writes a value as one line of JSON that is safe for a terminal. Package json escapes only ASCII control
// characters, but a terminal also obeys characters such as U+009B and U+202E.
func encodeJSON(w io.Writer, v any) error {
	var line bytes.Buffer
	enc := json.NewEncoder(&line)
	enc.SetEscapeHTML(false)
	if err := enc.Encode(v); err != nil {
		return err
	}
	_, err := w.Write(EscapeJSON(line.Bytes()))
	return err
}

// EscapeJSON returns a JSON text with the same meaning, in which every unprintable character is escaped.
func EscapeJSON(text []byte) []byte {
	var escaped []byte
	done := 0
	for i := 0; i < len(text); {
		r, size := utf8.DecodeRune(text[i:])
		if r >= 0x7f && !strconv.IsPrint(r) {
			escaped = append(escaped, text[done:i]...)
			for _, unit := range utf16.AppendRune(nil, r) {
				escaped = fmt.Appendf(escaped, `\u%04x`, unit)
			}
			done = i + size
		}
		i += size
	}
	if escaped == nil {
		return text
	}
	return append(escaped, text[done:]...)
}

// TextEscaper passes text on to a terminal. It escapes invalid UTF-8 and the characters that a terminal would obey,
// except for newlines and tabs. Call Flush after the last Write.
type TextEscaper struct {
	Terminal io.Writer
	partial  []byte // the start of a character that the next Write may complete
}

// Write implements io.Writer.
func (e *TextEscaper) Write(p []byte) (int, error) {
	var out []byte
	text := append(e.partial, p...)
	for utf8.FullRune(text) {
		r, size := utf8.DecodeRune(text)
		invalid := r == utf8.RuneError && size == 1
		obeyed := r != '\n' && r != '\t' && unicode.In(r, unicode.Cc, unicode.Bidi_Control, unicode.Zl, unicode.Zp)
		if invalid || obeyed {
			out = appendEscaped(out, text[:size])
		} else {
			out = append(out, text[:size]...)
		}
		text = text[size:]
	}
	e.partial = text
	if _, err := e.Terminal.Write(out); err != nil {
		return 0, err
	}
	return len(p), nil
}

// Flush writes an incomplete last character.
func (e *TextEscaper) Flush() error {
	_, err := e.Terminal.Write(appendEscaped(nil, e.partial))
	e.partial = nil
	return err
}

func appendEscaped(dst, text []byte) []byte {
	quoted := strconv.Quote(string(text))
	return append(dst, quoted[1:len(quoted)-1]...)
}
