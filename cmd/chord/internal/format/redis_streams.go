package format

import (
	"errors"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/chordkv/chord/internal/redis/stream"
)

// This file replays the stream commands that a client could not send to a ring as a server has logged them. It reduces
// them to commands that package redis executes.

// What deleting an entry does about the consumer groups that refer to it, since Redis 8.2.
const (
	keepReferences   = "KEEPREF"
	deleteReferences = "DELREF"
	onlyAcknowledged = "ACKED"
)

func isReferencePolicy(word string) bool {
	return word == keepReferences || word == deleteReferences || word == onlyAcknowledged
}

// streamReplay applies commands to one stream.
type streamReplay struct {
	*redisKey
	most int
}

// ask executes a command, and returns the scalars of its reply. It returns nothing once the stream is unknown.
func (s streamReplay) ask(command ...string) []string {
	return scalars(s.do(words(command...), s.most))
}

// count executes a command that returns an integer.
func (s streamReplay) count(command ...string) int64 {
	n, _ := strconv.ParseInt(strings.Join(s.ask(command...), ""), 10, 64)
	return n
}

func (s streamReplay) apply(args [][]byte) {
	var err error
	switch name := string(args[0]); name {
	case "XADD", "XTRIM":
		err = s.addOrTrim(args)
	case "XDELEX", "XACKDEL", "XNACK":
		err = s.changeEntries(name, args[2:])
	case "XCFGSET": // it only configures idempotent producers
	case "XIDMPRECORD":
		s.dropped = leftOutProducers
	default:
		s.do(args, s.most)
	}
	if err != nil {
		s.err = commandError(string(args[0]), s.Key, err)
	}
}

// addOrTrim is XADD or XTRIM. A server logs an approximate trim as the exact one that it amounted to, but keeps LIMIT,
// and ignores that when it loads the file.
func (s streamReplay) addOrTrim(args [][]byte) error {
	var kept, trim, limit [][]byte
	policy, rest := keepReferences, args[2:]
options:
	for len(rest) > 0 {
		n := 1 // the arguments of this option
		switch option := strings.ToUpper(string(rest[0])); {
		case isReferencePolicy(option):
			policy = option
		case option == "NOMKSTREAM":
			kept = rest[:1]
		case option == "IDMP" && len(rest) > 2:
			n, s.dropped = 3, leftOutProducers
		case option == "IDMPAUTO" && len(rest) > 1:
			n, s.dropped = 2, leftOutProducers
		case option == "LIMIT" && len(rest) > 1:
			n, limit = 2, rest[:2]
		case (option == "MAXLEN" || option == "MINID") && len(rest) > 1:
			if n = 2; len(rest) > 2 && (string(rest[1]) == "=" || string(rest[1]) == "~") {
				n = 3
			}
			trim = rest[:n]
		default:
			break options
		}
		rest = rest[n:]
	}
	if trim == nil || string(trim[1]) != "~" {
		limit = nil
	}
	if policy == keepReferences || trim == nil {
		s.do(slices.Concat(args[:2], kept, trim, limit, rest), s.most)
		return nil
	}
	if string(args[0]) == "XADD" {
		s.do(slices.Concat(args[:2], kept, rest), s.most)
	}
	return s.trim(policy, strings.EqualFold(string(trim[0]), "MINID"), string(trim[len(trim)-1]))
}

// trim removes the oldest entries one by one, as far as a policy allows.
func (s streamReplay) trim(policy string, byID bool, threshold string) error {
	limit, err := parseStreamID(threshold) // a length is an ID without a sequence number
	if err != nil {
		return err
	}
	skipped := false
	for from := "-"; ; {
		entry, length := s.ask("XRANGE", "", from, "+", "COUNT", "1"), s.count("XLEN", "")
		if len(entry) == 0 {
			return nil
		}
		id, _ := parseStreamID(entry[0])
		if byID && !id.Less(limit) || !byID && uint64(length) <= limit.Ms {
			return nil
		}
		switch deletable := s.release(policy, entry[0]); {
		case !deletable:
			skipped = true
		case skipped:
			s.ask("XDEL", "", entry[0])
		default: // unlike XDEL, a trim leaves no gap, so the lag of groups stays known
			s.ask("XTRIM", "", "MAXLEN", strconv.FormatInt(length-1, 10))
		}
		if id == stream.MaxID {
			return nil
		}
		from = "(" + entry[0]
	}
}

// release applies a policy to the references to an entry, and reports whether the entry may be deleted.
func (s streamReplay) release(policy, entry string) bool {
	if policy == keepReferences {
		return true
	}
	id, _ := parseStreamID(entry)
	var group string
	for field := range slices.Chunk(s.ask("XINFO", "GROUPS", ""), 2) {
		switch {
		case field[0] == "name":
			group = field[1]
		case field[0] != "last-delivered-id":
		case policy == deleteReferences:
			s.ask("XACK", "", group, entry)
		default:
			last, _ := parseStreamID(field[1])
			if _, pending := s.deliveries(group, entry); pending || last.Less(id) {
				return false
			}
		}
	}
	return true
}

// deliveries returns how often a group has delivered an entry, and whether the entry is pending.
func (s streamReplay) deliveries(group, id string) (int64, bool) {
	pending := s.ask("XPENDING", "", group, id, id, "1")
	if len(pending) == 0 {
		return 0, false
	}
	n, _ := strconv.ParseInt(pending[len(pending)-1], 10, 64)
	return n, true
}

// entryOptions are the arguments of XDELEX, XACKDEL and XNACK.
type entryOptions struct {
	ids        []string
	policy     string
	mode       string // of XNACK
	deliveries int64  // RETRYCOUNT; negative if it is not given
	force      bool
}

// changeEntries is XDELEX, XACKDEL or XNACK, given the arguments after the key.
func (s streamReplay) changeEntries(name string, args [][]byte) error {
	var group string
	if name != "XDELEX" && len(args) > 0 {
		group, args = string(args[0]), args[1:]
	}
	o, err := parseEntryOptions(args)
	if err != nil {
		return err
	}
	for _, id := range o.ids {
		if name == "XNACK" {
			s.giveBack(group, id, &o)
			continue
		}
		if name == "XACKDEL" && s.count("XACK", "", group, id) == 0 {
			continue
		}
		if deletable := s.release(o.policy, id); deletable {
			s.ask("XDEL", "", id)
		}
	}
	return nil
}

// giveBack is XNACK for one entry. See convertGroup for the consumer with an empty name.
func (s streamReplay) giveBack(group, id string, o *entryOptions) {
	n, pending := s.deliveries(group, id)
	switch {
	case !pending && !o.force:
		return
	case o.deliveries >= 0:
		n = o.deliveries
	case o.mode == "SILENT":
		n = max(n-1, 0)
	case o.mode == "FATAL":
		n = math.MaxInt64
	}
	s.ask("XCLAIM", "", group, "", "0", id, "TIME", "0", "RETRYCOUNT", strconv.FormatInt(n, 10), "FORCE", "JUSTID")
}

var errIDs = errors.New("the arguments must include IDS, a count, and that many stream IDs")

func parseEntryOptions(args [][]byte) (o entryOptions, err error) {
	o.policy, o.deliveries = keepReferences, -1
	for ; len(args) > 0 && err == nil; args = args[1:] {
		switch option := strings.ToUpper(string(args[0])); {
		case isReferencePolicy(option):
			o.policy = option
		case option == "SILENT" || option == "FAIL" || option == "FATAL":
			o.mode = option
		case option == "FORCE":
			o.force = true
		case option == "RETRYCOUNT" && len(args) > 1:
			o.deliveries, err = strconv.ParseInt(string(args[1]), 10, 64)
			args = args[1:]
		case option == "IDS" && len(args) > 1:
			n, _ := strconv.Atoi(string(args[1]))
			if n < 1 || n > len(args)-2 {
				return o, errIDs
			}
			for _, arg := range args[2 : 2+n] {
				id, err := parseStreamID(string(arg))
				if err != nil {
					return o, err
				}
				o.ids = append(o.ids, id.String())
			}
			args = args[1+n:]
		default:
			err = errors.New("unknown option " + QuoteKey(args[0]))
		}
	}
	if err == nil && o.ids == nil {
		err = errIDs
	}
	return o, err
}

// parseStreamID parses an ID, whose sequence number may be omitted.
func parseStreamID(text string) (id stream.ID, err error) {
	ms, seq, whole := strings.Cut(text, "-")
	if id.Ms, err = strconv.ParseUint(ms, 10, 64); err == nil && whole {
		id.Seq, err = strconv.ParseUint(seq, 10, 64)
	}
	if err != nil {
		return id, errors.New(QuoteKey([]byte(text)) + " is not a valid stream ID or length")
	}
	return id, nil
}
