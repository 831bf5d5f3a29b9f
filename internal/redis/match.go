package redis

// Match reports whether name matches a glob pattern: * matches any sequence of bytes, ? one byte, [a-c] one byte of a
// set, and [^a-c] one byte outside it. A backslash escapes the next byte. The running time is at most proportional to
// the product of the two lengths.
func Match(pattern, name []byte) bool {
	var retry struct{ pattern, name []byte } // the pattern after the last *, and the part of the name that * has not consumed
	star := false
	for len(name) > 0 || len(pattern) > 0 {
		if len(pattern) > 0 && pattern[0] == '*' {
			pattern, star = pattern[1:], true
			retry.pattern, retry.name = pattern, name
			continue
		}
		if len(pattern) > 0 && len(name) > 0 {
			if rest, ok := matchOne(pattern, name[0]); ok {
				pattern, name = rest, name[1:]
				continue
			}
		}
		if !star || len(retry.name) == 0 {
			return false
		}
		retry.name = retry.name[1:]
		pattern, name = retry.pattern, retry.name
	}
	return true
}

// matchOne matches one byte against the start of a pattern, and returns the rest of the pattern.
func matchOne(pattern []byte, b byte) (rest []byte, ok bool) {
	switch {
	case pattern[0] == '?':
		return pattern[1:], true
	case pattern[0] == '[':
		return matchSet(pattern[1:], b)
	case pattern[0] == '\\' && len(pattern) > 1:
		pattern = pattern[1:]
	}
	return pattern[1:], pattern[0] == b
}

// matchSet matches one byte against a set in brackets. A set without a closing bracket extends to the end of the
// pattern.
func matchSet(set []byte, b byte) (rest []byte, ok bool) {
	not := len(set) > 0 && set[0] == '^'
	if not {
		set = set[1:]
	}
	for len(set) > 0 && set[0] != ']' {
		switch {
		case set[0] == '\\' && len(set) > 1:
			ok, set = ok || set[1] == b, set[2:]
		case len(set) > 2 && set[1] == '-':
			ok, set = ok || min(set[0], set[2]) <= b && b <= max(set[0], set[2]), set[3:]
		default:
			ok, set = ok || set[0] == b, set[1:]
		}
	}
	if len(set) > 0 {
		set = set[1:]
	}
	return set, ok != not
}
