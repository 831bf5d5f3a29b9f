package redis

import (
	"math"
	"sync/atomic"
)

// Limits on the bytes of its pattern that a Matcher examines. Ordinary patterns need one or two per byte of a name.
const (
	matchWork        = 32 << 20
	matchWorkPerName = 1 << 10
	matchWorkPerByte = 8
)

// ErrPatternCost is the error of a [Matcher] that has exceeded its limit.
const ErrPatternCost Error = "ERR matching the pattern takes too long; use a shorter pattern, or fewer wildcards and sets"

// Matcher matches the names that one command examines against a pattern, and limits the time that this takes. It is
// safe for concurrent use.
type Matcher struct {
	Pattern []byte // nil matches every name

	spent    atomic.Int64
	exceeded atomic.Bool
}

// Match is like the function [Match]. Once the limit is exceeded, it reports false, and the caller must reply with Err.
func (m *Matcher) Match(name []byte) bool {
	if m.Pattern == nil || m.exceeded.Load() {
		return m.Pattern == nil
	}
	allowed := matchWorkPerName + matchWorkPerByte*int64(len(name))
	limit := matchWork + allowed - m.spent.Load()
	matches, work := match(m.Pattern, name, limit)
	if m.spent.Add(max(work-allowed, 0)); work > limit {
		m.exceeded.Store(true)
	}
	return matches
}

// Prefix returns bytes with which every matching name begins.
func (m *Matcher) Prefix() []byte {
	for i, c := range m.Pattern {
		if c == '*' || c == '?' || c == '[' || c == '\\' {
			return m.Pattern[:i]
		}
	}
	return m.Pattern
}

// Err returns [ErrPatternCost] if a result of Match may have been wrong, and otherwise nil.
func (m *Matcher) Err() error {
	if m.exceeded.Load() {
		return ErrPatternCost
	}
	return nil
}

// Match reports whether name matches a glob pattern: * matches any sequence of bytes, ? one byte, [a-c] one byte of a
// set, and [^a-c] one byte outside it. A backslash escapes the next byte. The running time is at most proportional to
// the product of the two lengths.
func Match(pattern, name []byte) bool {
	matches, _ := match(pattern, name, math.MaxInt64)
	return matches
}

// match also returns how many bytes of the pattern it has examined. It gives up when they exceed the limit.
func match(pattern, name []byte, limit int64) (matches bool, work int64) {
	var retry struct{ pattern, name []byte } // the pattern after the last *, and the part of the name that * has not consumed
	star := false
	for len(name) > 0 || len(pattern) > 0 {
		if work++; work > limit {
			return false, work
		}
		if len(pattern) > 0 && pattern[0] == '*' {
			pattern, star = pattern[1:], true
			retry.pattern, retry.name = pattern, name
			continue
		}
		if len(pattern) > 0 && len(name) > 0 {
			rest, ok := matchOne(pattern, name[0])
			if work += int64(len(pattern) - len(rest) - 1); ok {
				pattern, name = rest, name[1:]
				continue
			}
		}
		if !star || len(retry.name) == 0 {
			return false, work
		}
		retry.name = retry.name[1:]
		pattern, name = retry.pattern, retry.name
	}
	return true, work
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
