package request

import "bytes"

// splitInline appends the arguments of an inline command to list. Arguments are separated by spaces and may be quoted.
// Double quotes allow the escapes for newline, return, tab, backspace, bell and hex bytes, and single quotes only an
// escaped quote. It reports whether every quote is closed and followed by a space.
func splitInline(list [][]byte, line []byte) (_ [][]byte, ok bool) {
	line, _, _ = bytes.Cut(line, []byte{0})
	for {
		line = bytes.TrimLeft(line, " \t\n\v\f\r")
		if len(line) == 0 {
			return list, true
		}
		end := bytes.IndexAny(line, " \t\n\r\"'")
		if end < 0 {
			end = len(line)
		}
		if end == len(line) || line[end] != '"' && line[end] != '\'' {
			list, line = append(list, line[:end:end]), line[end:]
			continue
		}
		var word []byte
		if word, line, ok = quoted(line); !ok {
			return list, false
		}
		list = append(list, word)
	}
}

// quoted parses an argument that contains quotes from the start of line.
func quoted(line []byte) (word, rest []byte, ok bool) {
	word = []byte{}
	for i := 0; i < len(line); i++ {
		switch c := line[i]; c {
		case ' ', '\t', '\n', '\r':
			return word, line[i:], true
		case '"', '\'':
			var size int
			if word, size, ok = unquote(word, line[i+1:], c); !ok {
				return nil, nil, false
			}
			rest = line[i+1+size:]
			return word, rest, len(rest) == 0 || bytes.IndexByte([]byte(" \t\n\v\f\r"), rest[0]) >= 0
		default:
			word = append(word, c)
		}
	}
	return word, nil, true
}

// unquote appends the text before the closing quote to word, and returns how many bytes it consumed, including the
// quote.
func unquote(word, s []byte, quote byte) (_ []byte, size int, ok bool) {
	for i := 0; i < len(s); i++ {
		switch {
		case s[i] == quote:
			return word, i + 1, true
		case s[i] != '\\' || i+1 == len(s) || quote == '\'' && s[i+1] != '\'':
			word = append(word, s[i])
		case quote == '"' && s[i+1] == 'x' && i+3 < len(s) && hex(s[i+2]) >= 0 && hex(s[i+3]) >= 0:
			word = append(word, byte(hex(s[i+2])<<4|hex(s[i+3])))
			i += 3
		default:
			i++
			word = append(word, escaped(s[i], quote))
		}
	}
	return nil, 0, false
}

// escaped returns the byte that a backslash followed by c stands for.
func escaped(c, quote byte) byte {
	if at := bytes.IndexByte([]byte("nrtba"), c); at >= 0 && quote == '"' {
		return "\n\r\t\b\a"[at]
	}
	return c
}

func hex(c byte) int {
	switch {
	case c >= '0' && c <= '9':
		return int(c - '0')
	case c|0x20 >= 'a' && c|0x20 <= 'f':
		return int(c|0x20-'a') + 10
	}
	return -1
}
