package doctor

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// count formats a quantity of a noun whose plural ends in s.
func count(n int, what string) string {
	if n == 1 {
		return "one " + what
	}
	return fmt.Sprintf("%d %ss", n, what)
}

// many rounds a large number down, so that the report does not change with every update.
func many(n uint64) string {
	for _, unit := range []struct {
		size uint64
		name string
	}{{1e9, "billion"}, {1e6, "million"}, {1e3, "thousand"}} {
		if n >= unit.size {
			return fmt.Sprintf("%d %s", n/unit.size, unit.name)
		}
	}
	return fmt.Sprint(n)
}

func capital(s string) string {
	first, size := utf8.DecodeRuneInString(s)
	return string(unicode.ToUpper(first)) + s[size:]
}

// readable replaces unprintable characters, so that text from other servers cannot control a terminal or hide anything.
func readable(s string) string {
	return strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return unicode.ReplacementChar
		}
		return r
	}, s)
}

// about rounds a duration up, so that the report does not change with every update.
func about(d time.Duration) string {
	switch {
	case d <= time.Minute:
		return "less than a minute"
	case d <= 90*time.Minute:
		return count(int((d+time.Minute-1)/time.Minute), "minute")
	}
	return count(int((d+time.Hour-1)/time.Hour), "hour")
}

// size formats a number of bytes.
func size(n int64) string {
	const mib = 1 << 20
	if n < 10<<30 {
		return fmt.Sprintf("%d MiB", n/mib)
	}
	return fmt.Sprintf("%d GiB", n>>30)
}

var evictBound = regexp.MustCompile(`=\d+`)

// EvictText rewrites the canonical form of an --evict setting with units, as in 1=2MiB,allkeys-lru. It does not round.
func EvictText(canonical string) string {
	units := []struct {
		name  string
		bytes int64
	}{{"TB", 1e12}, {"TiB", 1 << 40}, {"GB", 1e9}, {"GiB", 1 << 30}, {"MB", 1e6}, {"MiB", 1 << 20}, {"KiB", 1 << 10}, {"kB", 1e3}}
	return evictBound.ReplaceAllStringFunc(canonical, func(bound string) string {
		n, err := strconv.ParseInt(bound[1:], 10, 64)
		for _, u := range units {
			if err == nil && n > 0 && n%u.bytes == 0 {
				return fmt.Sprintf("=%d%s", n/u.bytes, u.name)
			}
		}
		return bound
	})
}

// names returns the first server's address and the number of other servers.
func names(all []*Process) string {
	if len(all) == 1 {
		return all[0].Addr
	}
	return fmt.Sprintf("%s and %d more", all[0].Addr, len(all)-1)
}

// list joins addresses, abbreviating a long list.
func list(addrs []string) string {
	const most = 5
	if n := len(addrs); n > most {
		return strings.Join(addrs[:most], ", ") + fmt.Sprintf(" and %d more", n-most)
	}
	return strings.Join(addrs, ", ")
}

// distinct returns the addresses sorted, and each only once.
func distinct(addrs []string) []string { return slices.Compact(slices.Sorted(slices.Values(addrs))) }

func isOrAre(n int) string {
	if n == 1 {
		return "is"
	}
	return "are"
}

// and joins two or more phrases.
func and(phrases []string) string {
	last := len(phrases) - 1
	return strings.Join(phrases[:last], ", ") + " and " + phrases[last]
}
