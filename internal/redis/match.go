package redis

// Match reports whether a name is like a pattern: * is anything, ? one byte, [a-c] one of some, [^a-c] one of the
// others, and a backslash takes the meaning from what follows. The time it takes is at most the product of their
// lengths.
func Match(pattern, name []byte) bool {
	var retry struct{ pattern, name []byte } // behind the last *, and what it has not taken yet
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

// matchOne compares a byte with the front of a pattern, and returns what is behind that.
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

// matchSet compares a byte with what stands in brackets. Without a closing one the pattern ends there.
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
