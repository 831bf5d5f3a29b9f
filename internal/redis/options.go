package redis

import (
	"strings"

	"github.com/chordkv/chord/node"
)

// options holds the options of SET, GETEX and DELEX.
type options struct {
	needs   node.Condition // NX, XX
	match   []byte         // of IFEQ, IFNE, IFDEQ and IFDNE; not nil with one of them
	unlike  bool           // IFNE, IFDNE
	digest  bool           // IFDEQ, IFDNE
	get     bool
	keep    bool // KEEPTTL
	persist bool
	timed   string // the option that says the expiry
	until   []byte // what it says
}

func (o *options) expires() bool { return o.timed != "" }

// expiry parses the expiry option. Without one, the value never expires.
func (o *options) expiry(name string) (expiry, error) {
	if !o.expires() {
		return expiry{}, nil
	}
	return parseExpiry(name, o.until, times[o.timed])
}

// allowed is the set of option groups that a command accepts.
type allowed uint8

const (
	allowNeeds allowed = 1 << iota
	allowMatch
	allowGet
	allowKeep
	allowPersist
	allowExpiry
)

// parseOptions parses options in any order and case. Of options that exclude each other, the same one may be repeated.
func parseOptions(args [][]byte, allow allowed) (options, error) {
	var o options
	var condition string
	for i := 0; i < len(args); i++ {
		word, next := option(args[i]), i+1 < len(args)
		free := condition == "" || condition == word
		switch {
		case (word == "NX" || word == "XX") && allow&allowNeeds != 0 && free:
			condition, o.needs = word, node.IfAbsent
			if word == "XX" {
				o.needs = node.IfPresent
			}
		case strings.HasPrefix(word, "IF") && allow&allowMatch != 0 && free && next:
			i++
			condition, o.match, o.unlike, o.digest = word, args[i], strings.HasSuffix(word, "NE"), word[2] == 'D'
		case word == "GET" && allow&allowGet != 0:
			o.get = true
		case word == "KEEPTTL" && allow&allowKeep != 0 && !o.expires():
			o.keep = true
		case word == "PERSIST" && allow&allowPersist != 0 && !o.expires():
			o.persist = true
		case times[word].unit != 0 && allow&allowExpiry != 0 && !o.keep && !o.persist && (o.timed == "" || o.timed == word) && next:
			i++
			o.timed, o.until = word, args[i]
		default:
			return o, ErrSyntax
		}
	}
	return o, nil
}

// option returns a known option in upper case, or "" for any other word. It does not allocate.
func option(word []byte) string {
	for _, known := range [...]string{
		"NX", "XX", "EX", "PX", "GET", "KEEPTTL", "EXAT", "PXAT", "PERSIST", "IFEQ", "IFNE", "IFDEQ", "IFDNE", "GT", "LT",
	} {
		if strings.EqualFold(known, string(word)) {
			return known
		}
	}
	return ""
}

var times = map[string]scale{"EX": inSeconds, "PX": inMillis, "EXAT": atSeconds, "PXAT": atMillis}
